package state

import (
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/supervisord/supervisord/autoscale"
)

// ErrRefused is wrapped by every error from Apply. It means that the command
// conflicts with the state and changed nothing.
var ErrRefused = errors.New("refused")

// Refusals is the error of a proposal that was committed although the state
// rejected some of its commands. It has one entry per command, which is nil if
// the command was applied. It supports errors.Is and errors.As.
type Refusals []error

// Refused returns the per-command errors of a proposal as Refusals, or nil if
// all commands were applied.
func Refused(commands []error) error {
	for _, err := range commands {
		if err != nil {
			return Refusals(commands)
		}
	}
	return nil
}

// Error returns one line per rejected command.
func (r Refusals) Error() string { return errors.Join(r...).Error() }

// Unwrap returns the non-nil errors.
func (r Refusals) Unwrap() []error {
	var all []error
	for _, err := range r {
		if err != nil {
			all = append(all, err)
		}
	}
	return all
}

// Command is one change to the state. Only this package can define commands.
type Command interface {
	apply(*change) error
}

// CreateCluster sets the ID of a new cluster. It is rejected if the cluster
// already has one.
type CreateCluster struct {
	ID string `json:"id"`
}

// SetSpec activates a spec. Base is the revision that the spec is based on, and
// the command is rejected if another spec was applied in between. The state
// assigns Spec.Revision.
type SetSpec struct {
	Spec Spec   `json:"spec"`
	Base uint64 `json:"base"`
	// Host is the host on which the file was edited.
	Host string `json:"host"`
	// By describes who made the change. Only if it is set does the spec become
	// a release that is rolled out and can be rolled back to.
	By string `json:"by,omitempty"`
	// Confirm lists the services that may leave their storage behind.
	Confirm *Confirmation `json:"confirm,omitempty"`
	// BackedUp reports that the backups required before a release were taken or waived, so
	// that the rollout does not take them. A host without stateformat.Stages never takes them.
	BackedUp bool `json:"backed_up,omitempty"`
	// Backups becomes Release.Backups of the replaced revision. It has no effect without stateformat.DataFacts.
	// With stateformat.SafeDefaults, it may be set without BackedUp, and the rollout then takes the other backups.
	Backups map[string]string `json:"backups,omitzero"`
	// Options applies only within InProject.
	Options ProjectOptions `json:"options,omitzero"`
	// AcceptErrors sets Release.AcceptErrors.
	AcceptErrors bool `json:"accept_errors,omitempty"`
}

// ReportSpecError records why a host's compose file was not applied. An empty
// Problem clears the error.
type ReportSpecError struct {
	Host    string `json:"host"`
	Problem string `json:"problem"`
}

// ScaleTo applies a scaling decision. It is rejected if the desired count is no
// longer the count that the decision started from.
type ScaleTo struct {
	Service  string             `json:"service"`
	Decision autoscale.Decision `json:"decision"`
}

// Hold sets a service's count manually. A nil Count returns control to
// autoscaling, or to deploy.replicas if the service is not autoscaled.
type Hold struct {
	Service string `json:"service"`
	Count   *int   `json:"count"`
}

// Place puts a new instance on a host.
type Place struct {
	Service string `json:"service"`
	Slot    int    `json:"slot"`
	Host    string `json:"host"`
	// Revision is the hash of the definition to create the instance from. The
	// command is rejected if that is no longer current.
	Revision string `json:"revision"`
	Why      string `json:"why"`
	// Spare parks the instance as soon as it is healthy.
	Spare bool `json:"spare,omitempty"`
	// Desired is the desired count that the placement was planned for. The command is rejected if the
	// count has since dropped.
	Desired int `json:"desired,omitempty"`
	// Fallback means that Revision is the service's Cluster.Fallback instead.
	Fallback bool `json:"fallback,omitempty"`
	// Owner is the name of the instance that a sidecar joins. Its ID is unknown if the same entry places
	// it.
	Owner string `json:"owner,omitempty"`
}

// Observe advances an instance to Starting or Ready, as observed by its host.
type Observe struct {
	ID        string `json:"id"`
	Phase     Phase  `json:"phase"`
	Container string `json:"container"`
	Address   string `json:"address,omitempty"`
	// Port is the port of Address if the host chose it, and 0 otherwise.
	Port int `json:"port,omitempty"`
}

// Fail marks an instance as failed.
type Fail struct {
	ID     string `json:"id"`
	Reason string `json:"reason"`
	// Fault classifies the failure of a launch.
	Fault Fault `json:"fault,omitempty"`
	// NameTaken means that an unmanaged container has the name, so the slot is
	// skipped from now on.
	NameTaken bool `json:"name_taken,omitempty"`
	// Unhealthy means that the container is running but fails its health check.
	// The command is then rejected while another instance of the service is
	// being replaced; see Cluster.MayGiveUp.
	Unhealthy bool `json:"sick,omitempty"`
	// Blameless means that the host is at fault, not the service.
	Blameless bool `json:"blameless,omitempty"`
	// Return means that the container was adopted but did not become ready, and
	// is returned unchanged.
	Return bool `json:"return,omitempty"`
	// Stopped means that the container was stopped manually or along with its host or Docker, which does
	// not count against the service or its release.
	Stopped bool `json:"stopped,omitempty"`
	// OutOfMemory means that the kernel killed the container for memory.
	OutOfMemory bool `json:"out_of_memory,omitempty"`
	// Phase, if set, is the phase that the instance has failed to complete. The command is rejected in any
	// other phase, because a report can arrive after a later attempt has succeeded.
	Phase Phase `json:"phase,omitempty"`
	// Exited means that the container's process has exited. It requires stateformat.ExactDeploys.
	Exited bool `json:"exited,omitempty" since:"24"`
}

// Drain takes an instance out of service. The instance is removed once its
// requests have finished.
type Drain struct {
	ID  string `json:"id"`
	Why string `json:"why"`
	// KeepReady is the number of other instances of the service that must still
	// be ready. The command is rejected if there are fewer because one has
	// failed since the round was planned.
	KeepReady int `json:"keep_ready,omitempty"`
	// Desired is the desired count that the drain was planned for. The command
	// is rejected if the count has since risen. Zero disables the check.
	Desired int `json:"desired,omitempty"`
	// Park pauses the container after draining instead of removing it.
	Park bool `json:"park,omitempty"`
	// Asleep rejects the command unless the service is asleep: a wake may have overtaken the plan.
	Asleep bool `json:"asleep,omitempty"`
	// Urgent stops a database even if another operation uses it.
	Urgent bool `json:"urgent,omitempty"`
	// Reserve holds a ready instance in reserve, until Reinstate or a Drain without Reserve.
	Reserve bool `json:"reserve,omitempty"`
	// AfterJobs sets Instance.AfterJobs.
	AfterJobs bool `json:"after_jobs,omitempty"`
}

// Gone records that a draining or failed instance has been completely removed.
type Gone struct {
	ID string `json:"id"`
}

// ConfirmRoutes records that a host's nginx serves the state as of Index,
// except for the sites in Rejected, which maps service to reason and whose
// previous configuration stays active. If Error is set, nginx could not be
// updated and still serves its previous configuration.
type ConfirmRoutes struct {
	Host     string            `json:"host"`
	Index    uint64            `json:"index"`
	Rejected map[string]string `json:"rejected,omitempty"`
	Error    string            `json:"error,omitempty"`
	// Files replaces Host.Files, unless Error is set.
	Files map[string]FilesStatus `json:"files,omitempty"`
}

// Note records an event and changes nothing else.
type Note struct {
	Event Event `json:"event"`
}

// Proposal is the content of one Raft log entry: commands that are applied
// together, in order, with one timestamp.
type Proposal struct {
	At       time.Time
	Commands []Command
	// Corrections is the number of cluster time corrections known to the proposer. At is ignored if there
	// has been another since.
	Corrections int
}

// encodingVersion is incremented when the envelope format changes. New commands
// and new optional fields do not need a new version.
const encodingVersion = 1

// checkoutVersion marks a proposal with a spec, which may omit known contents. A daemon from before
// stateformat.Checkouts must stop there, because it would take those contents for empty files.
const checkoutVersion = 2

type envelope struct {
	Version  int       `json:"v"`
	At       time.Time `json:"at"`
	Commands []item    `json:"c"`

	Corrections int `json:"n,omitempty"`
}

type item struct {
	Kind string          `json:"k"`
	Body json.RawMessage `json:"b"`
}

// Encode encodes a proposal for the Raft log.
func Encode(p Proposal) ([]byte, error) {
	e := envelope{Version: encodingVersion, At: p.At.UTC().Round(0), Corrections: p.Corrections}
	for _, c := range p.Commands {
		body, err := json.Marshal(c)
		if err != nil {
			return nil, fmt.Errorf("encode %s: %w", Kind(c), err)
		}
		e.Commands = append(e.Commands, item{Kind(c), body})
		if NeedsSealing(c) {
			e.Version = checkoutVersion
		}
	}
	return json.Marshal(e)
}

// Decode is the inverse of Encode. An unknown command is an error, because a
// host that skipped it would diverge from the others.
func Decode(data []byte) (Proposal, error) {
	var e envelope
	if err := json.Unmarshal(data, &e); err != nil {
		return Proposal{}, fmt.Errorf("decode proposal: %w", err)
	}
	if e.Version != encodingVersion && e.Version != checkoutVersion {
		return Proposal{}, fmt.Errorf("decode proposal: version %d, but this daemon supports %d", e.Version, checkoutVersion)
	}
	p := Proposal{At: e.At, Corrections: e.Corrections}
	for _, it := range e.Commands {
		c, err := it.decode()
		if err != nil {
			return Proposal{}, err
		}
		p.Commands = append(p.Commands, c)
	}
	return p, nil
}

func (it item) decode() (Command, error) {
	d, known := byKind[it.Kind]
	if !known {
		return nil, fmt.Errorf("decode proposal: unknown command %q: the log was written by a newer supervisord", it.Kind)
	}
	return d.decode(it.Body)
}
