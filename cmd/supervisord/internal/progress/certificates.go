package progress

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/internal/ctxtime"
	"github.com/supervisord/supervisord/lbconfig"
	"github.com/supervisord/supervisord/supervisor/api"
	"github.com/supervisord/supervisord/supervisor/state"
)

// firstOrderWait is how long the first orders of certificates are awaited.
const firstOrderWait = time.Minute

// ReportCertificates waits for the first orders of a spec's hostnames, and warns of each that has no valid certificate.
func (w *Watch) ReportCertificates(ctx context.Context, client *api.Client, spec state.Spec) error {
	if len(slices.Collect(spec.SecureHosts())) == 0 {
		return nil
	}
	for end := time.Now().Add(firstOrderWait); ; {
		all, err := client.Certs(ctx)
		if err != nil {
			// The deploy has succeeded.
			fmt.Fprintf(w.Err, "warning: cannot check the certificates: %v\n", err)
			return nil
		}
		missing := slices.DeleteFunc(all.Certs, func(c api.Cert) bool { return c.State != api.CertNone && c.State != api.CertExpired })
		missing = slices.DeleteFunc(missing, func(c api.Cert) bool { return !hasService(spec, c.Service) })
		if !slices.ContainsFunc(missing, awaitsFirstOrder) || time.Now().After(end) {
			for _, c := range missing {
				fmt.Fprintf(w.Err, "warning: browsers reject https://%s, which has no valid certificate: %s\n", c.Name, console.Printable(whyMissing(c)))
			}
			return nil
		}
		if err := ctxtime.Sleep(ctx, time.Second); err != nil {
			return err
		}
	}
}

// hasService reports whether a spec has a service, whose name may start with its project.
func hasService(spec state.Spec, service string) bool {
	_, local, _ := strings.Cut(service, ".")
	return spec.Services[service].Name != "" || spec.Services[local].Name != ""
}

func awaitsFirstOrder(c api.Cert) bool {
	return c.TLS == lbconfig.TLSAuto && c.Failures == 0 && c.Waits == ""
}

func whyMissing(c api.Cert) string {
	switch {
	case c.TLS != lbconfig.TLSAuto:
		return "run supervisord certs import " + c.Name + " --cert FILE --key FILE"
	case c.Failures > 0:
		return "the order failed (" + c.Error + "); it is retried automatically, or now with supervisord certs renew " + c.Name
	case c.Waits != "":
		return "the order waits: " + c.Waits
	}
	return "the order is still in progress; run supervisord certs"
}
