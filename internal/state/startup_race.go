package state

// lostRace reports whether a failure may be that of an instance that has started together with another, and has
// lost a race for something that only one can do, such as a migration. docker compose would restart the loser,
// so each instance of a batch may exit once without failing its release. streak includes the failure.
func (ch *change) lostRace(i Instance, cmd Fail, streak FailureStreak) bool {
	s := ch.Spec.Services[i.Service]
	// Only a site's readiness shows that its start is over.
	starting := i.Phase != Ready || (s.Ingress == nil && ch.now.Sub(i.PhaseAt) < streakEnds)
	mayRace := cmd.Exited && !cmd.OutOfMemory && starting && i.Role == RoleServing && s.Database == nil
	if !mayRace || !ch.HasWayBack(i.Service) || streak.Count > max(1, s.Update.Parallelism) {
		return false
	}
	for _, name := range ch.Rollout.Services {
		for rival := range ch.Replicas(name) {
			isNew := rival.Revision == ch.Spec.Services[name].Hash && !rival.PlacedAt.Before(ch.Rollout.Began)
			if rival.ID != i.ID && rival.Active() && isNew {
				return true
			}
		}
	}
	return false
}
