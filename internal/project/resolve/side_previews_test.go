package resolve_test

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/state"
)

// declaring returns a project with a declaration of previews that has more keys.
func declaring(file, keys string) map[string]string {
	return map[string]string{
		composeFile: "name: shop\n" + file + `x-supervisor: {previews: {names: "pr-*", domain: preview.test, expire: 2d` + keys + "}}\n",
	}
}

func declared(restricted bool) state.DeployTarget {
	return state.DeployTarget{Project: "pr-1", Restricted: restricted}
}

// warningsOf returns the warnings of a deploy that must succeed.
func (h *host) warningsOf(target state.DeployTarget, files map[string]string) string {
	h.t.Helper()
	done, err := h.releases.In(target).Deploy(h.t.Context(), newDirectory(h.t, files).request("HOME=/home/ann"))
	must(h.t, err)
	return strings.Join(done.Warnings, "\n")
}

func (h *host) view(project string) state.Cluster {
	c, _ := h.cluster.Current()
	return c.In(project)
}

const shopServices = `services:
  api: {image: web, ports: ["2525:25"], cap_add: [NET_ADMIN], x-ingress: {hosts: [api.shop.test], port: 80, nginx: ./api.conf}}
  web:
    image: web
    volumes: ["media:/media"]
    networks: {default: {ipv4_address: 10.9.0.5}}
    x-ingress: {hosts: [www.shop.test, shop.test, "*.shop.test"], canonical_host: shop.test, port: 80}
  invoices: {image: web, x-schedule: {cron: "@daily"}}
volumes: {media: {name: shop_media}}
networks: {default: {ipam: {config: [{subnet: 10.9.0.0/24}]}}}
`

func TestDeclaredPreviewRunsProductionsFile(t *testing.T) {
	for _, restricted := range []bool{false, true} {
		files := declaring(shopServices, ", idle: 15m, allow: [cap_add]")
		files["api.conf"] = "include /etc/nginx/snippets/api.conf;"
		h := withMain(t, files)
		// The branch cannot grant itself anything.
		warnings := h.warningsOf(declared(restricted), declaring(shopServices, ", allow: [ports]"))
		c := h.view("pr-1")
		p, _ := c.Projects.Get("pr-1")
		api, web := c.Spec.Services["pr-1.api"], c.Spec.Services["pr-1.web"]
		got := fmt.Sprintln(p.Expire, p.Idle, len(c.Spec.Services), api.Ingress.Hosts, web.Ingress.Hosts, web.Ingress.Canonical,
			api.Container.Ports, api.Container.CapAdd, api.Ingress.Directives.Text == "", web.Container.Mounts[0].Source,
			web.Container.Networks[0].IPv4 == "", c.Spec.Networks["default"].Pools)
		want := "48h0m0s 15m0s 2 [api-pr-1.preview.test] [www-pr-1.preview.test pr-1.preview.test any-pr-1.preview.test] " +
			"pr-1.preview.test [] [NET_ADMIN] true pr-1_media true []\n"
		if got != want {
			t.Errorf("got  %swant %s", got, want)
		}
		for _, key := range []string{"ports", "x-ingress.nginx", "networks.ipv4_address", "networks.ipam", "volumes.name"} {
			if !strings.Contains(warnings, "only with "+key+" in x-supervisor.previews.allow") {
				t.Errorf("no warning about %s:\n%s", key, warnings)
			}
		}
	}
}

func TestDeclaredNameIsAlwaysAPreview(t *testing.T) {
	files := declaring(webWith(""), "")
	h := withMain(t, map[string]string{composeFile: "name: shop\n" + webWith("")})
	h.warningsOf(state.DeployTarget{Project: "pr-old"}, map[string]string{composeFile: webWith("")})
	if got := h.warningsOf(state.DeployTarget{}, files); !strings.Contains(got, "matches the permanent project pr-old") {
		t.Errorf("the declaration warns %q", got)
	}
	h.wantRejected(state.DeployTarget{Project: "pr-old"}, exchange.Deploy{}, "is permanent, but x-supervisor.previews.names has pr-*")
	for range 2 {
		h.warningsOf(declared(true), files)
		if p, _ := h.view("").Projects.Get("pr-1"); !p.IsPreview() {
			t.Fatalf("the project is %+v", p)
		}
		h.cluster.Must(t, state.RemoveProject{Project: "pr-1"})
		p, _ := h.view("").Projects.Get("pr-1")
		h.cluster.Must(t, state.ConfirmRemoval{Project: "pr-1", Host: "a", Index: p.Removal.Index})
	}
	permanent := declared(false)
	permanent.Options.Expire = new(time.Duration(0))
	h.wantRejected(permanent, newDirectory(t, files).request(), "cannot become permanent")
}

func TestProjectTokenCannotChangeADeclaration(t *testing.T) {
	h := withMain(t, map[string]string{composeFile: "name: shop\n" + webWith("")})
	blog := state.DeployTarget{Project: "blog"}
	h.warningsOf(blog, declaring(webWith(""), ""))
	blog.Restricted = true
	for _, files := range []map[string]string{declaring(webWith(""), ", allow: [privileged]"), {composeFile: webWith("")}} {
		h.warningsOf(blog, files)
		if d, owner := h.view("pr-1").Declaration(); d == nil || len(d.Allow) > 0 || owner != "blog" {
			t.Errorf("%s has the declaration %+v", owner, d)
		}
	}
}

func TestDeclaredPreviewNeedsGrantsForValues(t *testing.T) {
	for grant, file := range map[string]string{
		"network_mode":   webWith("network_mode: host"),
		"/srv/pr-*":      webWith(`volumes: ["/srv/pr-1/media:/media"]`),
		"./data":         webWith(`volumes: ["./data:/data"]`),
		"logging.driver": webWith("logging: {driver: journald}"),
		"ulimits":        webWith("ulimits: {memlock: 1024}"),
		"volumes.driver": webWith(`volumes: ["up:/up"]`) + "volumes: {up: {driver: rclone}}",
	} {
		for _, restricted := range []bool{false, true} {
			h, branch := withMain(t, declaring(webWith(""), ", allow: [volumes, /srv/pr-2]")), map[string]string{composeFile: file}
			h.wantRejected(declared(restricted), newDirectory(t, branch).request(), "not allowed in a preview")
			h.warningsOf(state.DeployTarget{}, declaring(webWith(""), `, allow: ["`+grant+`"]`))
			h.warningsOf(declared(restricted), branch)
		}
	}
}

func TestUndeclaredPreviewSharesNoResourceWithProduction(t *testing.T) {
	network := func(keys string) string { return webWith("") + "networks: {default: {" + keys + "}}\n" }
	remote := func(to string) string {
		return webWith(`volumes: ["up:/up"]`) + `volumes: {up: {driver: rclone, driver_opts: {remote: "s3:` + to + `"}}}` + "\n"
	}
	address := func(ip string) string {
		return webWith("networks: {edge: {ipv4_address: "+ip+"}}") + "networks: {edge: {external: true}}\n"
	}
	for resource, files := range map[string][2]string{
		"storage of the volume driver rclone": {remote("shop"), remote("previews")},
		"network_mode host":                   {webWith("network_mode: host"), webWith(`ports: ["8081:80"]`)},
		"subnet 10.9.0.0/24":                  {network("ipam: {config: [{subnet: 10.9.0.0/24}]}"), network("ipam: {config: [{subnet: 10.9.1.0/24}]}")},
		"address 10.9.0.5":                    {address("10.9.0.5"), address("10.9.0.6")},
		"bridge br-shop": {
			network("driver_opts: {com.docker.network.bridge.name: br-shop}"), network("driver_opts: {com.docker.network.bridge.name: br-pr}"),
		},
	} {
		production := map[string]string{composeFile: "name: shop\n" + files[0]}
		h := withMain(t, production)
		h.wantRejected(preview(false), newDirectory(t, production).request(), resource+" belongs to project shop")
		if got := h.warningsOf(preview(false), map[string]string{composeFile: files[1]}); !strings.Contains(got, "not isolated from production") {
			t.Errorf("%s: the preview's own resource has the warnings %q", resource, got)
		}
	}
}

func TestPreviewIncludesNoFileThatLeadsToProduction(t *testing.T) {
	h := withMain(t, map[string]string{composeFile: "name: shop\n" + webWith("")})
	snippets := newDirectory(t, map[string]string{
		"api.conf": "location /api { proxy_pass http://service_api; }", "headers.conf": "# not http://service_api\nadd_header A b;",
	})
	including := func(name string) map[string]string {
		return map[string]string{
			composeFile: webWith("x-ingress: {hosts: [pr-1.test], port: 80, nginx: ./site.conf}"), "site.conf": "include " + snippets.path(name) + ";",
		}
	}
	h.wantRejected(preview(false), newDirectory(t, including("*.conf")).request(), "api.conf, which sends requests to another project")
	h.warningsOf(preview(false), including("headers.conf"))
}

func TestProductionTakesWhatAPreviewHolds(t *testing.T) {
	for resource, file := range map[string]string{
		"hostname admin.test":  webWith("x-ingress: {hosts: [admin.test], port: 80}"),
		"port 2525":            webWith(`ports: ["2525:25"]`),
		"directory /srv/media": webWith(`volumes: ["/srv/media:/media"]`),
		"volume shop_media":    webWith(`volumes: ["media:/media"]`) + "volumes: {media: {name: shop_media}}",
		"volume device": webWith(`volumes: ["media:/media"]`) +
			`volumes: {media: {driver_opts: {type: nfs, o: addr=10.0.0.9, device: ":/media"}}}`,
	} {
		h, branch := withMain(t, map[string]string{composeFile: "name: shop\n" + webWith("")}), map[string]string{composeFile: "name: shop\n" + file}
		h.warningsOf(preview(false), branch)
		var host sync.WaitGroup
		var revisionAtRemoval uint64
		host.Go(func() {
			for t.Context().Err() == nil {
				c, changed := h.cluster.Current()
				if p, _ := c.Projects.Get("pr-1"); p.Removing() {
					revisionAtRemoval = c.Spec.Revision
					h.cluster.Must(t, state.ConfirmRemoval{Project: "pr-1", Host: "a", Index: p.Removal.Index})
					return
				}
				select {
				case <-changed:
				case <-t.Context().Done():
				}
			}
		})
		got := h.warningsOf(state.DeployTarget{}, branch)
		host.Wait()
		if !strings.Contains(got, "preview pr-1 is removed with its data, because this revision needs its "+resource) {
			t.Errorf("%s: the deploy warns %q", resource, got)
		}
		if c := h.view(""); c.Projects.Len() != 0 || revisionAtRemoval != 1 || c.Spec.Revision != 2 {
			t.Errorf("%s: the preview was removed at revision %d, and revision %d is active", resource, revisionAtRemoval, c.Spec.Revision)
		}
	}
}

// An edit on a host commits its revision without a deploy.
func TestEditRemovesThePreviewInItsWay(t *testing.T) {
	h := withMain(t, map[string]string{composeFile: "name: shop\n" + webWith("")})
	h.warningsOf(preview(false), map[string]string{composeFile: webWith(`ports: ["2525:25"]`)})
	other := preview(false)
	other.Project = "pr-2"
	h.warningsOf(other, map[string]string{composeFile: webWith(`ports: ["2526:25"]`)})
	next := h.spec()
	web := next.Services["web"]
	web.Container.Ports = h.view("pr-1").Spec.Services["pr-1.web"].Container.Ports
	next.Hash, next.Services = "edited", map[string]state.Service{"web": web}
	h.cluster.Must(t, state.SetSpec{Spec: next, Base: next.Revision, By: "an edit"})
	first, _ := h.view("").Projects.Get("pr-1")
	second, _ := h.view("").Projects.Get("pr-2")
	if !first.Removing() || first.Removal.By != "a release that needs its port 2525" || second.Removed() || h.spec().Hash != "edited" {
		t.Errorf("the removals are %+v and %+v", first.Removal, second.Removal)
	}
}

func TestPreviewGetsNothingOfPermanentProjects(t *testing.T) {
	const stripe = "sk_live_51Habc0123456789defGHI"
	production := map[string]string{
		"POSTGRES_PASSWORD": "supersecret", "STRIPE_SK": stripe, "REDIS_URL": "redis://10.0.0.5:6379/0",
		"SENTRY_DSN": "https://0123456789abcdef0123456789abcdef@sentry.test/1", "DATABASE_URL": "postgres://app@db.provider.test:5432/shop",
		"MYSQL_HOST": "mysql.provider.test", "MYSQL_DATABASE": "shop", "DSN": "host=pg.provider.test dbname=shop",
	}
	ordinary := "LOG_LEVEL=warning\nCOMMIT=0123456789abcdef0123456789abcdef01234567\nCACHE_URL=redis://web/0\nSMTP_HOST=smtp.provider.test\n" +
		"PASSWORD_POLICY=strict\nSTRIPE_PK=pk_live_51Habc0123456789defGHI\nAPI_URL=https://api.provider.test/v1\nLOCAL=redis://127.0.0.1\n" +
		"MSSQL=Server=tcp:web,1433;Database=shop\nMONGO_HOST=redis-cache,web\nALLOW_RESET_PASSWORD=enabled\nSEARCH=http://10.0.0.5:9200\n"
	project := func(keys, env string) map[string]string {
		files := declaring(webWith("env_file: .env"), keys)
		files[".env"] = ordinary + env
		return files
	}
	var all string
	for _, name := range slices.Sorted(maps.Keys(production)) {
		all += name + "=" + production[name] + "\n"
	}
	for _, owner := range []string{"", "blog"} {
		h := withMain(t, map[string]string{composeFile: "name: shop\n" + webWith("")})
		files := project(", share: [SENTRY_DSN, staging.DATABASE_URL]", all)
		files[composeFile] = strings.Replace(files[composeFile], "x-supervisor: {", `x-supervisor: {databases: [{name: crm, engine: mysql, address: "crm.test:3306"}], `, 1)
		h.warningsOf(state.DeployTarget{Project: owner}, files)
		h.warningsOf(state.DeployTarget{Project: "staging"}, map[string]string{
			composeFile: webWith("env_file: .env"), ".env": "DATABASE_URL=postgres://app:password-of-staging@db.provider.test/staging",
		})
		rejected := map[string]string{
			"POSTGRES_PASSWORD=supersecret": "POSTGRES_PASSWORD", "PAYMENTS=" + stripe: "PAYMENTS", "SENTRY_DSN=" + stripe: "SENTRY_DSN",
			"QUEUE=redis://10.0.0.5": "QUEUE", "DB=postgresql://other:own-password@DB.provider.test:6432/shop?sslmode=require": "DB",
			"DB_HOST=mysql.provider.test:3306\nDB_NAME=shop": "DB_HOST", "PGHOST=pg.provider.test\nPGDATABASE=shop": "PGHOST",
			"REDIS_ADDR=10.0.0.5:6379": "REDIS_ADDR", "BROKER=tcp://10.0.0.5:6379": "BROKER", "DB_HOST=pg.provider.test": "DB_HOST",
			"POSTGRES_SERVER=pg.provider.test\nPOSTGRES_DB=shop": "POSTGRES_SERVER", "DB=app:own-password@tcp(mysql.provider.test:3306)/shop": "DB",
			all: "DATABASE_URL, DSN, MYSQL_HOST, POSTGRES_PASSWORD, REDIS_URL, STRIPE_SK",
		}
		if owner == "" {
			rejected["CRM=mysql://crm.test/leads"] = "CRM"
		}
		for env, want := range rejected {
			for _, restricted := range []bool{false, true} {
				d := newDirectory(t, project("", env)).request("CI=true")
				d.Project.Checkout.ShareSecrets = true
				h.wantRejected(declared(restricted), d, map[string]string{"": "the main project: ", "blog": "project blog: "}[owner]+want)
			}
		}
		own := "POSTGRES_PASSWORD=preview\nROLE=supersecret\nREDIS_URL=redis://10.0.0.5:6379/1\nDB=postgres://app@db.provider.test/previews\n" +
			"SENTRY_DSN=" + production["SENTRY_DSN"] + "\nDATABASE_URL=postgres://app:password-of-staging@db.provider.test/staging\n"
		if got := h.warningsOf(declared(true), project("", own)); strings.Contains(got, "secrets") {
			t.Errorf("a preview with its own and the shared values has the warnings %q", got)
		}
	}
}

func TestShareSecretsNamesWhatItCoversAndSparesDatabases(t *testing.T) {
	files := map[string]string{
		composeFile: "name: shop\n" + webWith(`env_file: .env, environment: {DB: "postgres://app@${DB_AT}/shop"}`),
		".env":      "API_TOKEN=token-of-shop\nDB_AT=db.provider.test",
	}
	h := withMain(t, files)
	d := newDirectory(t, files).request()
	d.Project.Checkout.ShareSecrets = true
	h.wantRejected(preview(false), d, "would get secrets of the main project: DB")
	d = newDirectory(t, files).request("DB_AT=web")
	d.Project.Checkout.ShareSecrets = true
	done, err := h.releases.In(preview(false)).Deploy(t.Context(), d)
	if err != nil || !slices.Contains(done.Warnings, "this project shares secrets with the main project: API_TOKEN") {
		t.Errorf("the deploy gives %v, %v", done.Warnings, err)
	}
}

func TestPreviewFindsProductionsDatabaseBehindAName(t *testing.T) {
	for _, file := range []string{
		webWith(`extra_hosts: ["db:10.0.0.5"], environment: {DB: "postgres://app@db/shop"}`),
		webWith(`networks: [edge], environment: {DB: "postgres://app@postgres/shop"}`) + "networks: {edge: {name: shared, external: true}}\n",
	} {
		files := declaring(file, ", allow: [networks.external]")
		withMain(t, files).wantRejected(declared(true), newDirectory(t, files).request(), "would get secrets of the main project: DB")
	}
}

func TestDenialNamesTheEntryThatSharesAValue(t *testing.T) {
	h := withMain(t, declaring(webWith(""), ""))
	staging := map[string]string{composeFile: webWith("env_file: .env"), ".env": "SMTP_PASSWORD=mailhog"}
	h.warningsOf(state.DeployTarget{Project: "staging"}, staging)
	_, err := h.releases.In(declared(true)).Deploy(t.Context(), newDirectory(t, staging).request())
	if e, ok := errors.AsType[*exchange.Error](err); !ok || !strings.Contains(e.Hint, "add staging.SMTP_PASSWORD to") {
		t.Errorf("got %#v", err)
	}
	h.warningsOf(state.DeployTarget{}, declaring(webWith(""), ", share: [staging.SMTP_PASSWORD]"))
	h.warningsOf(declared(true), staging)
}

// Production may have rolled its declaration back.
func TestOwnDeclarationKeepsAProjectFromBecomingPermanent(t *testing.T) {
	h := withMain(t, map[string]string{composeFile: "name: shop\n" + webWith("")})
	for _, restricted := range []bool{false, true} {
		h.wantRejected(declared(restricted), newDirectory(t, declaring(webWith(""), "")).request(), "so it would be permanent")
	}
}

func TestDeclaredPreviewsLogOptionsAndHealthHost(t *testing.T) {
	file := webWith("logging: {options: {labels: app}}, x-ingress: {hosts: [shop.test], port: 80, health: {path: /up, host: shop.test}}")
	for grant, want := range map[string]int{"cap_add": 0, "logging.options": 1} {
		files := declaring(file, ", allow: ["+grant+"]")
		h := withMain(t, files)
		h.warningsOf(declared(true), files)
		web, options := h.view("pr-1").Spec.Services["pr-1.web"], 0
		if web.Container.Logging != nil && web.Container.Logging.Options["labels"] != "" {
			options++
		}
		if options != want || web.Ingress.Health.Host != "pr-1.preview.test" {
			t.Errorf("%s: got %+v and %+v", grant, web.Container.Logging, web.Ingress.Health)
		}
	}
}

func TestWhichPermanentProjectsDisplaceAPreview(t *testing.T) {
	h := withMain(t, map[string]string{composeFile: "name: shop\n" + webWith(`x-ingress: {hosts: ["*.preview.test"], port: 80}`)})
	blog := map[string]string{composeFile: webWith(`volumes: ["./data:/data"], x-ingress: {hosts: [blog.test], port: 80}`)}
	h.warningsOf(preview(false), map[string]string{composeFile: strings.Replace(blog[composeFile], "}}}", "}}, ddns: {image: web, network_mode: host}}", 1)})
	h.wantRejected(state.DeployTarget{Project: "blog"}, newDirectory(t, declaring(webWith(""), "")).request(), "give the previews another domain")
	site := map[string]string{composeFile: webWith("x-ingress: {hosts: [blog.test], port: 80}")}
	h.wantRejected(state.DeployTarget{Project: "pr1"}, newDirectory(t, site).request(), "belongs to project pr-1, which a new project cannot")
	h.warningsOf(state.DeployTarget{Project: "blog"}, map[string]string{composeFile: webWith("")})
	h.wantRejected(state.DeployTarget{Project: "blog", Restricted: true}, newDirectory(t, site).request(), "cannot displace")
	_, warnings, err := h.releases.In(state.DeployTarget{Project: "blog"}).Preview(t.Context(), h.view(""), newDirectory(t, site).request(), tags{}.pins())
	if err != nil || !strings.Contains(fmt.Sprint(warnings), "preview pr-1 is removed") {
		t.Errorf("an existing permanent project gets %v, %v", warnings, err)
	}
	harmless := webWith("network_mode: host, volumes: [{type: bind, source: ., target: /app, read_only: true, x-local: true}]")
	h.warningsOf(state.DeployTarget{}, map[string]string{composeFile: "name: shop\n" + harmless})
	if p, _ := h.view("").Projects.Get("pr-1"); !p.IsPreview() || p.Removed() {
		t.Errorf("the preview is %+v", p.Removal)
	}
}

func TestPreviewFindsProductionsDatabaseInAHook(t *testing.T) {
	for keys, want := range map[string]string{
		`post_start: [{command: [migrate], environment: {DB: "postgres://app@db.provider.test/shop"}}]`: "DB",
		`pre_stop: [{command: [psql, "postgres://app@db.provider.test/shop"]}]`:                         "a hook of web",
	} {
		files := declaring(webWith(keys), "")
		withMain(t, files).wantRejected(declared(true), newDirectory(t, files).request(), "would get secrets of the main project: "+want)
	}
}

func TestPreviewMayNameItsDatabaseLikeTheServersImage(t *testing.T) {
	project := func(database string) map[string]string {
		return map[string]string{
			composeFile: "name: shop\n" + webWith("env_file: .env"), ".env": "DATABASE_HOST=db.provider.test\nPOSTGRES_DB=" + database,
		}
	}
	h := withMain(t, project("shop"))
	same, own := newDirectory(t, project("shop")).request(), newDirectory(t, project("pr_1")).request()
	same.Project.Checkout.ShareSecrets, own.Project.Checkout.ShareSecrets = true, true
	_, err := h.releases.In(preview(false)).Deploy(t.Context(), same)
	if e, rejected := errors.AsType[*exchange.Error](err); !rejected || strings.Contains(e.Hint, "--share-secrets") {
		t.Errorf("production's database gives %#v", err)
	}
	half := newDirectory(t, project("pr_1\nDB_NAME=shop")).request()
	h.wantRejected(preview(false), half, "would get secrets of the main project: DATABASE_HOST")
	h.deployTo(preview(false), own)
}
