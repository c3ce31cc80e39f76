package dnszone

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/route53"
	"github.com/aws/aws-sdk-go-v2/service/route53/types"
	"github.com/libdns/libdns"

	"github.com/supervisord/supervisord/backup/sink"
	"github.com/supervisord/supervisord/internal/state"
)

// route53Zone is a hosted zone at Route 53.
type route53Zone struct {
	client *route53.Client
	// id is "" until the zone has been found by its name.
	id string
}

func openRoute53(ctx context.Context, r state.Route53) (*route53Zone, error) {
	// Route 53 is a global service whose requests are signed for this region.
	settings, err := config.LoadDefaultConfig(ctx, config.WithRegion("us-east-1"), config.WithRetryMaxAttempts(2))
	if err != nil {
		return nil, fmt.Errorf("load the AWS configuration: %w", err)
	}
	if r.CredentialsFile != "" {
		c, err := sink.ReadCredentials(r.CredentialsFile)
		if err != nil {
			return nil, err
		}
		settings.Credentials = credentials.NewStaticCredentialsProvider(c.AccessKey, c.SecretKey, c.SessionToken)
	}
	return &route53Zone{client: route53.NewFromConfig(settings), id: r.HostedZoneID}, nil
}

// sets returns all record sets of the zone.
func (z *route53Zone) sets(ctx context.Context, zone string) (all []types.ResourceRecordSet, err error) {
	if z.id == "" {
		if z.id, err = hostedZone(ctx, z.client, strings.TrimSuffix(zone, ".")); err != nil {
			return nil, err
		}
	}
	pages := route53.NewListResourceRecordSetsPaginator(z.client, &route53.ListResourceRecordSetsInput{HostedZoneId: &z.id})
	for pages.HasMorePages() {
		page, err := pages.NextPage(ctx)
		if err != nil {
			return nil, err
		}
		all = append(all, page.ResourceRecordSets...)
	}
	return all, nil
}

// nameOf returns the name of a record set. Route 53 escapes the asterisk of a wildcard.
func nameOf(set types.ResourceRecordSet) string {
	return strings.Replace(aws.ToString(set.Name), `\052`, "*", 1)
}

func (z *route53Zone) addresses(ctx context.Context, zone string) (all []libdns.Address, err error) {
	sets, err := z.sets(ctx, zone)
	if err != nil {
		return nil, err
	}
	for _, set := range sets {
		if set.Type != types.RRTypeA && set.Type != types.RRTypeAaaa {
			continue
		}
		for _, r := range set.ResourceRecords {
			ip, err := netip.ParseAddr(aws.ToString(r.Value))
			if err != nil {
				return nil, fmt.Errorf("record %s: %w", nameOf(set), err)
			}
			all = append(all, libdns.Address{Name: nameOf(set), IP: ip})
		}
	}
	return all, nil
}

func (z *route53Zone) AppendRecords(ctx context.Context, zone string, records []libdns.Record) ([]libdns.Record, error) {
	return records, z.change(ctx, zone, records, true)
}

func (z *route53Zone) DeleteRecords(ctx context.Context, zone string, records []libdns.Record) ([]libdns.Record, error) {
	return records, z.change(ctx, zone, records, false)
}

// change adds or deletes records. Route 53 changes only whole sets, which are all records with
// one name and type.
func (z *route53Zone) change(ctx context.Context, zone string, records []libdns.Record, add bool) error {
	existing, err := z.sets(ctx, zone)
	if err != nil {
		return err
	}
	bySet := map[[2]string][]libdns.RR{}
	for _, record := range records {
		r := record.RR()
		key := [2]string{libdns.AbsoluteName(r.Name, zone), r.Type}
		bySet[key] = append(bySet[key], r)
	}
	var changes []types.Change
	for key, group := range bySet {
		before := types.ResourceRecordSet{Name: &key[0], Type: types.RRType(key[1]), TTL: aws.Int64(int64(group[0].TTL / time.Second))}
		same := func(set types.ResourceRecordSet) bool { return nameOf(set) == key[0] && set.Type == before.Type }
		if at := slices.IndexFunc(existing, same); at >= 0 {
			before = existing[at]
		}
		if before.SetIdentifier != nil || before.AliasTarget != nil {
			return fmt.Errorf("the %s record of %s is an alias or has a routing policy; delete the record", key[1], key[0])
		}
		after := before
		after.ResourceRecords = edited(before.ResourceRecords, group, add)
		switch {
		case len(after.ResourceRecords) == len(before.ResourceRecords):
		case len(after.ResourceRecords) == 0:
			changes = append(changes, types.Change{Action: types.ChangeActionDelete, ResourceRecordSet: &before})
		default:
			changes = append(changes, types.Change{Action: types.ChangeActionUpsert, ResourceRecordSet: &after})
		}
	}
	if len(changes) == 0 {
		return nil
	}
	request := route53.ChangeResourceRecordSetsInput{HostedZoneId: &z.id, ChangeBatch: &types.ChangeBatch{Changes: changes}}
	_, err = z.client.ChangeResourceRecordSets(ctx, &request)
	return err
}

// edited returns the values of a set after records have been added or deleted.
func edited(values []types.ResourceRecord, records []libdns.RR, add bool) []types.ResourceRecord {
	values = slices.Clone(values)
	for _, r := range records {
		value := r.Data
		if r.Type == "TXT" {
			value = strconv.Quote(value)
		}
		values = slices.DeleteFunc(values, func(v types.ResourceRecord) bool {
			// An IPv6 address has several spellings.
			ip, err := netip.ParseAddr(aws.ToString(v.Value))
			return aws.ToString(v.Value) == value || (err == nil && ip.String() == value)
		})
		if add {
			values = append(values, types.ResourceRecord{Value: &value})
		}
	}
	return values
}

// hostedZone returns the ID of the only zone with a name, or of the only public one. The first
// zone may be a private copy that no client on the internet uses.
func hostedZone(ctx context.Context, client *route53.Client, name string) (string, error) {
	// The list starts at the name and continues with other names.
	list, err := client.ListHostedZonesByName(ctx, &route53.ListHostedZonesByNameInput{DNSName: aws.String(name + ".")})
	if err != nil {
		return "", err
	}
	zones := slices.DeleteFunc(list.HostedZones, func(z types.HostedZone) bool { return aws.ToString(z.Name) != name+"." })
	if len(zones) == 0 {
		return "", errors.New("the account has no hosted zone with this name")
	}
	if len(zones) > 1 {
		// Prefer a public zone to a private zone with the same name.
		zones = slices.DeleteFunc(zones, func(z types.HostedZone) bool { return z.Config != nil && z.Config.PrivateZone })
	}
	if len(zones) != 1 {
		return "", errors.New("several hosted zones have this name; set hosted_zone_id")
	}
	return path.Base(aws.ToString(zones[0].Id)), nil
}
