<?php
/**
 * Plugin Name: Site
 * Description: Shows the release of the code and of its script, a mounted banner, and the uploaded pictures.
 */

const SITE_RELEASE = "RELEASE";

// This keeps WordPress from sending mail and requests.
require '/usr/src/plugins/test.php';
// Avatars are on another site.
add_filter('pre_option_show_avatars', '__return_zero');

add_action('wp_footer', function () {
    printf('<p id="site">code %s, %s, </p>', SITE_RELEASE, esc_html(file_get_contents('/etc/banner.txt')));
    foreach (get_posts(['post_type' => 'attachment']) as $picture) {
        printf('<img class="upload" src="%s">', esc_url(wp_get_attachment_url($picture->ID)));
    }
    printf('<link rel="icon" href="data:,"><script type="module" src="/site/app.js?ver=%s"></script>', SITE_RELEASE);
});
