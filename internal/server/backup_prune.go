package server

import (
	"cmp"
	"net/http"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

// pruneNow ends the waits of a service's expired backups, and responds with its BackupStatus.
func (s *server) pruneNow(r *http.Request) (any, error) {
	var body api.BackupPrune
	if err := readBody(r, &body); err != nil {
		return nil, err
	}
	body.Service = callerOf(r).qualify(body.Service)
	v := s.view(r).unfiltered().forService(body.Service)
	cmd := state.PruneNow{Service: body.Service, Revision: body.Revision, Absent: body.Missing, By: cmp.Or(body.By, "an operator")}
	for _, e := range v.ExpiredBackups(body.Service, v.now) {
		if b, _ := v.FindBackup(e.ID); body.BeforeDeploy && e.Hold == state.HeldByRevision {
			cmd.GiveUp = max(cmd.GiveUp, b.Before)
		}
	}
	s.Log.InfoContext(r.Context(), "prune requested", "service", cmd.Service, "before_deploy", body.BeforeDeploy, "by", cmd.By)
	if err := s.proposeIfSupported(r, cmd); err != nil {
		return nil, err
	}
	return s.view(r).unfiltered().backupStatus(body.Service), nil
}

// removing counts the base backups of an archive whose files are being removed.
func removing(a state.Archive) (n int) {
	for _, h := range a.Chains {
		for _, b := range h.Bases {
			if b.Expired {
				n++
			}
		}
	}
	return n
}
