package wording

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// Told returns the event as shown to users and API clients, with its message
// and severity filled in, and with its project in the commands that it suggests.
func Told(e state.Event) state.Event {
	e.Message = Event(e)
	e.Severity = cmp.Or(e.Severity, state.SeverityOf(e.Kind))
	return withCommands(e)
}

// Event returns the sentence for an event, without a final period. An event
// from a version that stored only the sentence keeps that sentence.
func Event(e state.Event) string {
	if e.Message != "" {
		return e.Message
	}
	for _, group := range []func(state.Event) string{
		cluster, maintenance, project, machine, spec, instance, release, certificate, backup, continuous, data, standby, storage,
		adoption, sleep, problem,
	} {
		if sentence := group(e); sentence != "" {
			return withProject(e, sentence)
		}
	}
	return withReason(strings.ReplaceAll(string(e.Kind), "_", " "), e.Reason)
}

// withReason appends reason to sentence if reason is not empty.
func withReason(sentence, reason string) string {
	if reason == "" {
		return sentence
	}
	return sentence + ": " + reason
}

func cluster(e state.Event) string {
	switch e.Kind {
	case state.EventClusterStarted:
		return "cluster " + e.Object + " was created"
	case state.EventClusterOpened:
		return "other hosts can now join the cluster"
	case state.EventTokenCreated:
		return fmt.Sprintf("join token %s was created and expires in %s", e.Object, state.Brief(e.Duration))
	case state.EventTokenRevoked:
		return "join token " + e.Object + " was revoked"
	case state.EventHostAdmitted:
		return fmt.Sprintf("host %s was admitted with join token %s", e.Host, e.Object)
	case state.EventHostCertRevoked:
		return fmt.Sprintf("certificate %s of host %s was revoked", e.Object, e.Host)
	case state.EventHostJoined:
		return "host " + e.Host + " joined the cluster"
	case state.EventHostLost:
		return hostLost(e)
	case state.EventHostBack:
		return fmt.Sprintf("host %s is back after %s", e.Host, state.Brief(e.Duration))
	case state.EventHostDraining:
		return "host " + e.Host + " is being drained"
	case state.EventAddressPublished:
		return "the public address points to " + strings.Join(e.Names, ", ")
	case state.EventHostResumed:
		return "host " + e.Host + " accepts instances again"
	case state.EventHostRemoved:
		if len(e.Names) > 0 {
			return fmt.Sprintf("host %s left the cluster; the data of %s stays on it", e.Host, strings.Join(e.Names, ", "))
		}
		return "host " + e.Host + " left the cluster"
	case state.EventClockSkew:
		if e.Duration == 0 {
			return fmt.Sprintf("the clocks of %s and %s agree again", e.Host, e.Object)
		}
		return fmt.Sprintf("the clocks of %s and %s differ by %s: check their time synchronization, because logs and certificates depend on it",
			e.Host, e.Object, e.Duration.Abs().Round(time.Second))
	case state.EventTimeCorrected:
		return fmt.Sprintf("the cluster's time was %s to match the clocks of most hosts", correction(e.Duration))
	}
	return ""
}

func correction(by time.Duration) string {
	if by < 0 {
		return "set back by " + by.Abs().Round(time.Second).String()
	}
	return "set forward by " + by.Round(time.Second).String()
}

func hostLost(e state.Event) string {
	sentence := fmt.Sprintf("host %s is lost (%s): %s replaced on other hosts",
		e.Host, e.Reason, count(e.Count, "instance is", "instances are"))
	if len(e.Names) > 0 {
		sentence += fmt.Sprintf("; %s cannot be replaced, because the data is on that host", strings.Join(e.Names, ", "))
	}
	if e.Detail != "" {
		sentence += "; a standby can take over for " + e.Detail
	}
	return sentence
}

func spec(e state.Event) string {
	switch e.Kind {
	case state.EventSpecAccepted:
		return fmt.Sprintf("revision %d is active: %s", e.Revision, change(e))
	case state.EventSpecRejected:
		return fmt.Sprintf("the compose file on %s was rejected, revision %d stays active: %s", e.Host, e.Revision, e.Reason)
	case state.EventDeployUndone:
		return fmt.Sprintf("the edit on %s undoes revision %d (%s): revision %d changes the image of %s from %s to %s",
			e.Host, e.Previous, e.By, e.Revision, e.Service, e.Object, e.Target)
	case state.EventSpecReinterpreted:
		return fmt.Sprintf("the new version on %s reads the compose file differently: revision %d stays active, "+
			"and the next deploy or edit replaces %s",
			e.Host, e.Revision, strings.Join(e.Names, ", "))
	case state.EventSettingNotApplied:
		return fmt.Sprintf("a setting of revision %d is not applied on %s: %s", e.Revision, e.Host, e.Detail)
	case state.EventSpecConflict:
		return conflict(e)
	case state.EventScalingPreviewed:
		return fmt.Sprintf("with the load of the last %.0fh, the new settings of %s would have used %s", e.Duration.Hours(), e.Service, e.Detail)
	case state.EventScaledOut, state.EventScaledIn:
		if e.Decision != nil {
			return e.Decision.Sentence(e.Service)
		}
		if e.Reason != "" {
			return fmt.Sprintf("%s scales from %d to %d: %s", e.Service, e.Was, e.Count, e.Reason)
		}
		return fmt.Sprintf("%s scales from %d to %d", e.Service, e.Was, e.Count)
	case state.EventHeld:
		if e.By == "" {
			return fmt.Sprintf("%s is now held at %d because %d is outside its new limits", e.Service, e.Count, e.Was)
		}
		return fmt.Sprintf("%s is held at %d by %s (it was at %d)", e.Service, e.Count, e.By, e.Was)
	case state.EventReleased:
		return fmt.Sprintf("%s is no longer held and has %s", e.Service, count(e.Count, "instance", "instances"))
	case state.EventServiceStopped:
		return fmt.Sprintf("%s was stopped by %s", e.Service, e.By)
	case state.EventServiceStarted:
		return fmt.Sprintf("%s was started by %s and gets %s", e.Service, e.By, count(e.Count, "instance", "instances"))
	case state.EventServiceRestarting:
		return fmt.Sprintf("%s restarts %s: %s replaced", e.By, e.Service, count(e.Count, "instance is", "instances are"))
	case state.EventServiceRestarted:
		if e.Reason != "" {
			return fmt.Sprintf("the restart of %s ended early: %s", e.Service, e.Reason)
		}
		return fmt.Sprintf("%s was restarted in %s", e.Service, state.Brief(e.Duration))
	case state.EventNginxFailed:
		return fmt.Sprintf("nginx on %s cannot be updated, so its previous configuration stays active: %s", e.Host, e.Reason)
	case state.EventNginxRecovered:
		return fmt.Sprintf("nginx on %s is up to date again after %s", e.Host, state.Brief(e.Duration))
	case state.EventSiteRejected:
		return fmt.Sprintf("nginx on %s rejected the configuration of %s, so the previous one stays active: %s", e.Host, e.Service, e.Reason)
	case state.EventSiteAccepted:
		return fmt.Sprintf("nginx on %s accepts the configuration of %s again", e.Host, e.Service)
	}
	return ""
}

func change(e state.Event) string {
	if e.Change == nil {
		return "no details were recorded"
	}
	text := e.Change.String()
	if len(e.Change.Variables) > 0 {
		text += "; changed variables: " + strings.Join(e.Change.Variables, ", ")
	}
	if len(e.Change.Files) > 0 {
		text += "; changed files: " + strings.Join(e.Change.Files, ", ")
	}
	return text
}

func conflict(e state.Event) string {
	what := fmt.Sprintf("the compose file on %s was based on revision %d", e.Host, e.Previous)
	switch {
	case e.Target != "":
		what = fmt.Sprintf("%s on %s had other content", e.Target, e.Host)
	case e.Previous == 0:
		what = fmt.Sprintf("the compose file on %s is older than the host's membership", e.Host)
	}
	return fmt.Sprintf("%s, but revision %d is active: it was saved as %s and replaced with the active file; reapply your changes there",
		what, e.Revision, e.Object)
}

func instance(e state.Event) string {
	switch e.Kind {
	case state.EventInstanceReady:
		if e.Role == state.RoleJob {
			return fmt.Sprintf("%s started after %s", e.Instance, state.Brief(e.Duration))
		}
		if e.Reason != "" {
			return e.Instance + " is ready again: " + e.Reason
		}
		return fmt.Sprintf("%s is ready after %s", e.Instance, state.Brief(e.Duration))
	case state.EventInstanceReserved:
		return e.Instance + " is replaced, and stays in reserve until the release is healthy"
	case state.EventInstanceDraining:
		return withReason(e.Instance+" is draining", e.Reason)
	case state.EventInstanceGone:
		return fmt.Sprintf("%s drained and stopped in %s", e.Instance, state.Brief(e.Duration))
	case state.EventInstanceSlow, state.EventInstanceKilled, state.EventProcessKilled, state.EventJobWaiting,
		state.EventInstanceExited, state.EventWorkInterrupted, state.EventHookFailed, state.EventStatementCanceled:
		return lifecycle(e)
	case state.EventInstanceParked:
		if e.Bytes == 0 {
			return e.Instance + " is parked: its container is paused"
		}
		return fmt.Sprintf("%s is parked: its container is paused and holds %d MiB of memory", e.Instance, e.Bytes>>20)
	case state.EventInstanceUnparked:
		return e.Instance + " is needed again and is resuming"
	case state.EventInstanceFailed:
		return instanceFailed(e)
	case state.EventInstanceUnhealthy:
		return fmt.Sprintf("%s is unhealthy: %s", e.Instance, e.Reason)
	case state.EventInstanceHealthy:
		return fmt.Sprintf("%s is healthy again after %s", e.Instance, state.Brief(e.Duration))
	case state.EventInstanceAvoided:
		return fmt.Sprintf("nginx avoids %s, which %s", e.Instance, state.Symptom(e.Reason).Phrase())
	case state.EventInstanceReadmitted:
		return "nginx no longer avoids " + e.Instance
	case state.EventInstanceResized:
		if e.Reason != "" {
			return fmt.Sprintf("%s is being replaced because its new limits cannot be applied while it runs: %s", e.Instance, e.Reason)
		}
		return e.Instance + " got its new limits without a restart"
	case state.EventJobCompleted:
		return fmt.Sprintf("%s completed after %s", e.Instance, state.Brief(e.Duration))
	case state.EventJobDue:
		return fmt.Sprintf("%s will run, as requested by %s", e.Service, e.By)
	case state.EventInstanceLog:
		if e.Detail == "" {
			return fmt.Sprintf("the last log lines of %s require permission to read logs", e.Instance)
		}
		return fmt.Sprintf("last log lines of %s: %s", e.Instance, e.Detail)
	case state.EventCheckRedirected:
		return fmt.Sprintf("the health check of %s only gets a redirect (%s), so a broken version may pass; "+
			"set path, headers or status in x-ingress.health", e.Service, e.Reason)
	case state.EventCheckSuspected:
		if e.Instance != "" {
			return fmt.Sprintf("%s is failing requests although its health check passes: %s", e.Instance, e.Reason)
		}
		return fmt.Sprintf("the health check of %s is probably wrong, or a shared dependency is down: %s; "+
			"the instances keep serving until a healthy one can replace them", e.Service, e.Reason)
	case state.EventCheckTrusted:
		if e.Instance != "" {
			return fmt.Sprintf("%s no longer fails requests, after %s", e.Instance, state.Brief(e.Duration))
		}
		return fmt.Sprintf("the health check of %s is reliable again after %s", e.Service, state.Brief(e.Duration))
	case state.EventOrphanRemoved:
		return fmt.Sprintf("removed container %s from %s: the cluster no longer needs it", e.Object, e.Host)
	}
	return ""
}

func instanceFailed(e state.Event) string {
	switch {
	case e.Role == state.RoleSpare:
		return fmt.Sprintf("%s exited while it was parked: %s", e.Instance, e.Reason)
	case e.Role == state.RoleCanary:
		return fmt.Sprintf("canary instance %s failed: %s", e.Instance, e.Reason)
	case e.RetryIn > 0:
		return fmt.Sprintf("%s failed: %s; %s", e.Instance, e.Reason, retry(e))
	}
	return fmt.Sprintf("%s failed: %s; it is being replaced", e.Instance, e.Reason)
}

// retry describes the number of consecutive failures and the time until the
// next attempt.
func retry(e state.Event) string {
	next := "next attempt in " + state.Brief(e.RetryIn)
	if e.Failures > 1 {
		return fmt.Sprintf("%d failures in a row, %s", e.Failures, next)
	}
	return next
}

func release(e state.Event) string {
	switch e.Kind {
	case state.EventReleaseHealthy:
		return fmt.Sprintf("revision %d is healthy after %s", e.Revision, state.Brief(e.Duration))
	case state.EventReleaseFailed:
		return fmt.Sprintf("revision %d failed: %s", e.Revision, e.Reason)
	case state.EventReleasePaused:
		return fmt.Sprintf("the rollout of revision %d is paused: %s", e.Revision, e.Reason)
	case state.EventReleaseResumed:
		return withReason(fmt.Sprintf("the rollout of revision %d continues", e.Revision), e.By)
	case state.EventBackupSkipped:
		return fmt.Sprintf("revision %d proceeds without a backup of %s: %s", e.Revision, e.Service, e.Reason)
	case state.EventProtectionRemoved:
		return fmt.Sprintf("revision %d reduces the protection of %s: %s", e.Revision, e.Service, e.Detail)
	case state.EventRolledBack:
		return fmt.Sprintf("rolled back to revision %d, as revision %d: %s", e.Previous, e.Revision, change(e))
	case state.EventRollbackCanceled:
		return fmt.Sprintf("the rollback with data to revision %d has changed nothing: %s", e.Previous, e.Reason)
	case state.EventCanaryStarted:
		return fmt.Sprintf("a canary gets %g%% of the requests: %s", 100*e.Share, change(e))
	case state.EventCanaryPromoted:
		return fmt.Sprintf("the canary was promoted to revision %d: %s", e.Revision, change(e))
	case state.EventCanaryAborted:
		return withReason("the canary was aborted", e.Reason)
	case state.EventCanaryFailed:
		return withReason("the canary failed and no longer receives requests", e.Reason)
	}
	return ""
}

func certificate(e state.Event) string {
	expires := e.Expires.UTC().Format(time.DateOnly)
	switch e.Kind {
	case state.EventCertIssued:
		return fmt.Sprintf("%s issued a certificate for %s, valid until %s", e.Issuer, e.Object, expires)
	case state.EventCertRenewed:
		return fmt.Sprintf("the certificate for %s was renewed and is valid until %s", e.Object, expires)
	case state.EventDomainsRemoved:
		return fmt.Sprintf("revision %d removes x-ingress.domains from %s, which takes %d of the customers' domains offline",
			e.Revision, e.Service, e.Count)
	case state.EventCertImported:
		return fmt.Sprintf("an operator imported a certificate for %s, issued by %s and valid until %s", e.Object, e.Issuer, expires)
	case state.EventCertFailed:
		what := "no certificate for " + e.Object
		switch {
		case e.Expires.IsZero():
		case e.Expires.After(e.At):
			what = fmt.Sprintf("the certificate for %s was not renewed and expires in %s", e.Object, days(e.Expires.Sub(e.At)))
		default:
			what = fmt.Sprintf("the certificate for %s was not renewed and has expired", e.Object)
		}
		where := "ordered by " + e.Host
		if e.Asked != "" {
			where = "checked on " + e.Asked
		}
		return fmt.Sprintf("%s: %s failed (%s): %s; %s", what, e.Challenge, where, e.Reason, retry(e))
	}
	return ""
}

// days formats a duration in days if it is at least 48 hours, and with
// state.Brief otherwise.
func days(d time.Duration) string {
	if d < 48*time.Hour {
		return state.Brief(d)
	}
	return fmt.Sprintf("%d days", int(d/(24*time.Hour)))
}

func backup(e state.Event) string {
	switch e.Kind {
	case state.EventBackupDone:
		return fmt.Sprintf("%s was backed up in %s as %s: %d bytes%s", e.Service, state.Brief(e.Duration), e.Object, e.Bytes, backedUp(e))
	case state.EventBackupPartial:
		var missing []string
		for _, target := range slices.Sorted(maps.Keys(e.Missing)) {
			missing = append(missing, target+" ("+e.Missing[target]+")")
		}
		return fmt.Sprintf("%s was backed up as %s, but not to %s", e.Service, e.Object, strings.Join(missing, ", "))
	case state.EventBackupFailed:
		return fmt.Sprintf("the backup of %s failed: %s; %s", e.Service, e.Reason, retry(e))
	case state.EventRestoreTestPassed:
		return fmt.Sprintf("%s passed its restore test: %s", e.Object, e.Detail)
	case state.EventRestoreTestFailed:
		switch {
		case e.Target != "":
			return fmt.Sprintf("the copy of %s in %s is damaged: %s", e.Object, e.Target, e.Reason)
		case e.Damaged:
			return fmt.Sprintf("%s cannot be restored: %s", e.Object, e.Reason)
		}
		return fmt.Sprintf("the restore test of %s did not complete: %s", e.Object, e.Reason)
	case state.EventPruneFailed:
		return fmt.Sprintf("old backups of %s cannot be removed: %s", e.Service, e.Reason)
	case state.EventRestoreBegun:
		sentence := fmt.Sprintf("%s is restoring %s to %s", e.By, e.Object, restoredTo(e))
		if e.Detail != "" {
			sentence += " and has marked it as trusted"
		}
		return sentence
	case state.EventRestored:
		return fmt.Sprintf("%s was restored to %s: %s", e.Object, restoredTo(e), e.Detail)
	case state.EventRestoreFailed:
		return fmt.Sprintf("the restore of %s to %s failed: %s", e.Object, restoredTo(e), e.Reason)
	}
	return ""
}

func data(e state.Event) string {
	switch e.Kind {
	case state.EventDataSuperseded:
		return superseded(e)
	case state.EventDataLeaving:
		if e.Empty {
			return fmt.Sprintf("%s is starting %s on %s with %s", e.By, e.Service, e.Host, cmp.Or(e.Detail, "empty storage"))
		}
		if e.Object != "" {
			return fmt.Sprintf("%s is recovering the data of %s on %s from %s", e.By, e.Service, e.Host, e.Object)
		}
		return fmt.Sprintf("%s is moving the data of %s from %s to %s", e.By, e.Service, e.From, e.Host)
	case state.EventDataStops:
		return fmt.Sprintf("%s stops for about %s while it moves to %s; new connections wait for it", e.Service, state.Brief(e.Duration), e.Host)
	case state.EventDataServes:
		return fmt.Sprintf("%s is serving on %s after %s of downtime", e.Service, e.Host, state.Brief(e.Duration))
	case state.EventDataMoved:
		return fmt.Sprintf("the data of %s moved from %s to %s in %s: %s", e.Service, e.From, e.Host, state.Brief(e.Duration), e.Detail)
	case state.EventDataRecovered:
		sentence := fmt.Sprintf("the data of %s was recovered on %s from %s in %s: %s",
			e.Service, e.Host, e.Object, state.Brief(e.Duration), e.Detail)
		if e.Empty {
			sentence = fmt.Sprintf("%s starts on %s with %s", e.Service, e.Host, cmp.Or(e.Detail, "empty storage"))
		}
		if e.From != "" {
			sentence += fmt.Sprintf(". If %s returns, its instance does not start again, and its data stays there unused", e.From)
		}
		return sentence
	case state.EventDataStays:
		if e.Empty {
			return fmt.Sprintf("%s could not start on %s with empty storage: %s", e.Service, e.Host, e.Reason)
		}
		if e.Object != "" {
			return fmt.Sprintf("the data of %s could not be recovered on %s from %s: %s", e.Service, e.Host, e.Object, e.Reason)
		}
		return fmt.Sprintf("the data of %s stays on %s and was not moved to %s: %s", e.Service, e.From, e.Host, e.Reason)
	}
	return ""
}

func restoredTo(e state.Event) string { return cmp.Or(e.Target, "the database of "+e.Service) }

func adoption(e state.Event) string {
	switch e.Kind {
	case state.EventAdoptionPending:
		return fmt.Sprintf("docker compose is running %s as %s: supervisord starts no instances until you decide (supervisord adopt)",
			e.Service, strings.Join(e.Names, ", "))
	case state.EventForeignGone:
		return fmt.Sprintf("the docker compose containers of %s are gone, so supervisord is starting the service", e.Service)
	case state.EventForeignIgnored:
		return fmt.Sprintf("%s starts alongside containers managed by another tool, as requested by %s", e.Service, e.By)
	case state.EventContainerAdopted:
		return fmt.Sprintf("%s adopted container %s as %s", e.By, e.Object, e.Instance)
	case state.EventAdoptionFinishing:
		return fmt.Sprintf("the adopted containers of %s are being replaced, as requested by %s", e.Service, e.By)
	case state.EventAdoptionFinished:
		return fmt.Sprintf("all adopted containers of %s have been replaced", e.Service)
	case state.EventContainerReturning:
		if e.Reason != "" {
			return fmt.Sprintf("container %s was not adopted and is unchanged: %s", e.Object, e.Reason)
		}
		return fmt.Sprintf("%s is being taken out of nginx and given back as container %s, as requested by %s", e.Instance, e.Object, e.By)
	case state.EventContainerReturned:
		return fmt.Sprintf("container %s was given back with its original restart policy", e.Object)
	}
	return ""
}

func problem(e state.Event) string {
	switch e.Kind {
	case state.EventProblemRaised:
		if e.Alert != nil {
			return e.Alert.Summary
		}
	case state.EventProblemCleared:
		if e.Alert != nil {
			return fmt.Sprintf("resolved after %s: %s", state.Brief(e.Duration), e.Alert.Summary)
		}
	case state.EventSilenced:
		return fmt.Sprintf("%s silenced %s for %s", e.By, e.Object, state.Brief(e.Duration))
	case state.EventSilenceEnded:
		return fmt.Sprintf("%s ended the silence of %s", e.By, e.Object)
	}
	return ""
}

// count formats a number with its singular or plural noun.
func count(n int, one, many string) string {
	if n == 1 {
		return "1 " + one
	}
	return fmt.Sprintf("%d %s", n, many)
}
