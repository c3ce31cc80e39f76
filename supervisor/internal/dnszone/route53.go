package dnszone

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials"
	awsroute53 "github.com/aws/aws-sdk-go-v2/service/route53"
	"github.com/aws/aws-sdk-go-v2/service/route53/types"
	"github.com/libdns/route53"

	"github.com/supervisord/supervisord/backup/sink"
	"github.com/supervisord/supervisord/supervisor/state"
)

// openRoute53 returns a provider. Unless the zone's ID is configured, it also returns a function
// that finds the ID and must be called before the provider is used.
func openRoute53(ctx context.Context, r state.Route53) (p *route53.Provider, locate func(context.Context) error, err error) {
	// Route 53 is a global service whose requests are signed for this region.
	p = &route53.Provider{Region: "us-east-1", HostedZoneID: r.HostedZoneID, MaxRetries: 2}
	// The provider exits the process if this configuration does not load.
	settings, err := config.LoadDefaultConfig(ctx, config.WithRegion(p.Region), config.WithRetryMaxAttempts(p.MaxRetries))
	if err != nil {
		return nil, nil, fmt.Errorf("load the AWS configuration: %w", err)
	}
	if r.CredentialsFile != "" {
		c, err := sink.ReadCredentials(r.CredentialsFile)
		if err != nil {
			return nil, nil, err
		}
		p.AccessKeyId, p.SecretAccessKey, p.SessionToken = c.AccessKey, c.SecretKey, c.SessionToken
		settings.Credentials = credentials.NewStaticCredentialsProvider(c.AccessKey, c.SecretKey, c.SessionToken)
	}
	if r.HostedZoneID != "" {
		return p, nil, nil
	}
	return p, func(ctx context.Context) (err error) {
		p.HostedZoneID, err = hostedZone(ctx, awsroute53.NewFromConfig(settings), r.Zone)
		return err
	}, nil
}

// hostedZone returns the ID of the only zone with a name, or of the only public one. The provider
// would take the first zone, which may be a private copy that no client on the internet uses.
func hostedZone(ctx context.Context, client *awsroute53.Client, name string) (string, error) {
	// The list starts at the name and continues with other names.
	list, err := client.ListHostedZonesByName(ctx, &awsroute53.ListHostedZonesByNameInput{DNSName: aws.String(name + ".")})
	if err != nil {
		return "", err
	}
	zones := slices.DeleteFunc(list.HostedZones, func(z types.HostedZone) bool { return aws.ToString(z.Name) != name+"." })
	if len(zones) == 0 {
		return "", errors.New("the account has no hosted zone with this name")
	}
	if len(zones) > 1 {
		zones = slices.DeleteFunc(zones, func(z types.HostedZone) bool { return z.Config != nil && z.Config.PrivateZone })
	}
	if len(zones) != 1 {
		return "", errors.New("several hosted zones have this name; set hosted_zone_id")
	}
	return path.Base(aws.ToString(zones[0].Id)), nil
}
