<?php
// WP_HTTP_BLOCK_EXTERNAL still allows requests to the site's own host name.
add_filter('pre_http_request', fn() => new WP_Error('blocked', 'The test makes no outgoing requests.'));
add_filter('pre_wp_mail', '__return_false');
// Comment notifications look up the client's address in DNS.
add_filter('notify_moderator', '__return_false');
add_filter('notify_post_author', '__return_false');
// All of the test's comments come from one address.
remove_action('check_comment_flood', 'check_comment_flood_db');
