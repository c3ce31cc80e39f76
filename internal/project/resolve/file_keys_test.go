package resolve_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/cluster/replica/replicatest"
)

const tunedFile = `services:
  web:
    image: shop:1
    environment: {MODE: a, PIN: "1234"}
    x-autoscale: {min: 1, max: 4, cpu: {scale_out_above: 70%, scale_in_below: 30%}}
  worker: {image: "shop:1"}
`

func tuned(t *testing.T) (*host, directory) {
	a := newHost(t, replicatest.New(t, "a"), "a", nil).start()
	repository := newDirectory(t, map[string]string{composeFile: tunedFile})
	a.deploy(repository.request())
	return a, repository
}

func (d directory) edit(old, now string) {
	d.t.Helper()
	text := d.read(composeFile)
	if !strings.Contains(text, old) {
		d.t.Fatalf("the file lacks %q:\n%s", old, text)
	}
	d.write(composeFile, strings.ReplaceAll(text, old, now))
}

func TestFileDoesNotUndoADeployedImage(t *testing.T) {
	t.Parallel()
	a, repository := tuned(t)
	// More deploys than there are retained revisions or remembered values.
	for n := 2; n <= 20; n++ {
		a.deploy(exchange.Deploy{Images: map[string]string{"web": fmt.Sprint("shop:", n)}})
	}
	a.write(composeFile, a.read(composeFile)+"# an edit on the host\n")
	a.revision(21)
	repository.edit("MODE: a", "MODE: b")
	a.rejected(repository.request(), "services.web.image: shop:20 in the cluster, shop:1 in your file",
		"add --image web=shop:20 --image worker=shop:20", "--overwrite services.web.image --overwrite services.worker.image")

	d := repository.request()
	d.Images = map[string]string{"web": "shop:20", "worker": "shop:20"}
	spec, _ := a.deploy(d)
	wantVariable(t, spec, "web", "MODE=b")
	a.rejected(repository.request(), "shop:1 in your file")
	repository.edit("shop:1", "shop:19")
	a.rejected(repository.request(), "shop:19 in your file")

	// A new image is deliberate, and so is a return to the file's previous one.
	for _, change := range [][2]string{{"shop:19", "shop:30"}, {"shop:30", "shop:31"}, {"shop:31", "shop:30"}} {
		repository.edit(change[0], change[1])
		if spec, _ := a.deploy(repository.request()); spec.Services["web"].Container.Named != change[1] {
			t.Errorf("web runs %s, want %s", spec.Services["web"].Container.Named, change[1])
		}
	}
}

func TestImageFromAVariableFollowsTheSameRule(t *testing.T) {
	t.Parallel()
	a := newHost(t, replicatest.New(t, "a"), "a", nil).start()
	ci := newDirectory(t, map[string]string{composeFile: "services:\n  web:\n    image: shop:${TAG:-latest}\n"})
	d := ci.request()
	d.Images = map[string]string{"web": "shop:2"}
	a.deploy(d)
	a.rejected(ci.request(), "shop:2 in the cluster, shop:latest in your file")
	a.deploy(ci.request("TAG=3"))
	a.deploy(ci.request("TAG=4"))
}

func TestFileDoesNotUndoAnEditOnAHost(t *testing.T) {
	t.Parallel()
	a, repository := tuned(t)
	a.edit("70%", "55%")
	a.revision(2)
	const key = "services.web.x-autoscale.cpu.scale_out_above"
	a.rejected(repository.request(), key+": 55% in the cluster, 70% in your file (last set on a host)", "--overwrite "+key)
	a.edit(`"1234"`, `"5678"`)
	a.revision(3)
	if text := a.rejected(repository.request(), "services.web.environment.PIN"); strings.Contains(text, "1234") || strings.Contains(text, "5678") {
		t.Errorf("%q has a secret", text)
	}
	repository.edit("70%", "55%")
	spec, _ := a.deploy(overwriting(repository.request(), "services.web.environment"))
	wantVariable(t, spec, "web", "PIN=1234")
	// The repository has caught up, so it decides again.
	repository.edit("55%", "60%")
	a.deploy(repository.request())
}

func TestStaleCheckoutDoesNotUndoAColleague(t *testing.T) {
	t.Parallel()
	a, ann := tuned(t)
	bob := newDirectory(t, map[string]string{composeFile: tunedFile})
	ann.write(composeFile, tunedFile+"  cron: {image: cron, command: [a], restart: always}\n")
	a.deploy(ann.request())
	a.rejected(bob.request(), ": services.cron (added by someone else);", "add --overwrite services.cron")
	bob.write(composeFile, ann.read(composeFile))
	a.deploy(bob.request())
	bob.write(composeFile, tunedFile)
	a.deploy(bob.request())
	a.rejected(ann.request(), "services.cron (someone else has since replaced your value)")
	a.deploy(overwriting(ann.request(), composeFile))
}

func TestOwnChangesAndOtherFormsAreNoConflict(t *testing.T) {
	t.Parallel()
	a, ann := tuned(t)
	for _, change := range [][2]string{{"max: 4", "max: 6"}, {"max: 6", "max: 4"}, {"MODE: a, ", ""}, {"{PIN", "{MODE: a, PIN"}} {
		ann.edit(change[0], change[1])
		a.deploy(ann.request())
	}
	bob := newDirectory(t, map[string]string{composeFile: "x-common: &common {image: 'shop:1'}\n" +
		strings.NewReplacer("image: shop:1", "<<: *common", `{image: "shop:1"}`, "*common", "max: 4", "max: 9").Replace(tunedFile)})
	a.deploy(bob.request())
	// A rollback takes the record back too.
	a.deploy(exchange.Deploy{Images: map[string]string{"web": "shop:2"}})
	a.rollBack(a.spec().Revision - 1)
	a.deploy(bob.request())
}

func TestEachEntryOfAListCounts(t *testing.T) {
	t.Parallel()
	const text = "services:\n  web: {image: web, environment: [MODE=a], expose: [80]}\n"
	a := newHost(t, replicatest.New(t, "a"), "a", nil).start()
	ann, bob := newDirectory(t, map[string]string{composeFile: text}), newDirectory(t, map[string]string{composeFile: text})
	a.deploy(ann.request())
	ann.edit("[MODE=a], expose: [80]", "[MODE=a, NEW=ann], expose: [80, 81]")
	a.deploy(ann.request())
	bob.edit("[MODE=a], expose: [80]", "[MODE=b], expose: [80, 82]")
	a.rejected(bob.request(), "services.web.environment.NEW, services.web.expose: 81 in the cluster, unset in your file (added by someone else)")
	bob.edit("[MODE=b], expose: [80, 82]", "{MODE: b, NEW: ann}, expose: [82, 81, 80]")
	a.deploy(bob.request())
}

func TestTextAloneDoesNotUndoADeployedImage(t *testing.T) {
	t.Parallel()
	a, _ := tuned(t)
	a.deploy(exchange.Deploy{Images: map[string]string{"web": "shop:2"}})
	a.rejected(exchange.Deploy{Text: tunedFile}, "shop:1 in your file", "project.checkout.overwrite")
}

func TestFileMayGiveUpItsBuild(t *testing.T) {
	t.Parallel()
	a, repository := tuned(t)
	repository.edit("image: shop:1", "image: shop:mine\n    build: .")
	d := repository.request()
	d.Images = map[string]string{"web": "shop:mine-0123456789ab"}
	a.deploy(d)
	a.deploy(repository.request())
	repository.write(composeFile, tunedFile)
	a.deploy(repository.request())
}
