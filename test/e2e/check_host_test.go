package e2e_test

import (
	"fmt"
	"testing"

	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/test/internal/stacks"
)

// strictDjango is a Django application that allows only the Host in the variable ALLOWED.
const strictDjango = `import os, django.conf, django.core.wsgi, django.http, django.urls, wsgiref.simple_server as server
django.conf.settings.configure(ALLOWED_HOSTS=[os.environ["ALLOWED"]], SECRET_KEY="-", ROOT_URLCONF="__main__", MIDDLEWARE=["django.middleware.common.CommonMiddleware"])
urlpatterns = [django.urls.path("health", lambda request: django.http.HttpResponse("ok"))]
server.make_server("", 8000, django.core.wsgi.get_wsgi_application()).serve_forever()`

func TestCheckOfInternalSiteSendsItsName(t *testing.T) {
	testenv.Release(t)
	t.Parallel()
	image := stacks.StandIn(t, "python")
	file := func(project, allowed, within string) string {
		return fmt.Sprintf(`name: %s
services:
  strict-api:
    image: %s
    command: [python3, -c, %q]
    environment: {ALLOWED: %s}
    init: true
    deploy: {update_config: {monitor: 10ms}}
    x-deploy: {ready_within: %s}
    x-ingress: {internal: true, port: 8000, drain: 1s, health: {path: /health, every: 1s}}
`, project, image, strictDjango, allowed, within)
	}
	s := startStorageSite(t, func(project string) string { return file(project, "strict-api", "3m") })
	s.deploys(file(s.project(), "other", "15s"), 1, `400 Bad Request for Host "strict-api" (x-ingress.health.host sets it)`)
}
