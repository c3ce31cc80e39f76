package state

import (
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/supervisord/supervisord/internal/state/stateformat"
)

// InProject applies a command that concerns revisions to a side project. The first SetSpec creates
// the project. Commands that name a service or an instance need no wrapper; see Cluster.Scoped.
type InProject struct {
	Project string
	Command Command
}

type encodedInProject struct {
	Project string `json:"project"`
	item
}

// MarshalJSON implements json.Marshaler.
func (cmd InProject) MarshalJSON() ([]byte, error) {
	body, err := json.Marshal(cmd.Command)
	if err != nil {
		return nil, err
	}
	return json.Marshal(encodedInProject{cmd.Project, item{Kind(cmd.Command), body}})
}

// UnmarshalJSON implements json.Unmarshaler.
func (cmd *InProject) UnmarshalJSON(data []byte) (err error) {
	var e encodedInProject
	if err := json.Unmarshal(data, &e); err != nil {
		return err
	}
	if cmd.Project = e.Project; e.Kind != "" {
		cmd.Command, err = e.decode()
	}
	return err
}

// Scoped returns the command that has the same effect in the Raft log as cmd has on this view.
func (c Cluster) Scoped(cmd Command) Command {
	if c.view == nil {
		return cmd
	}
	switch cmd.(type) {
	case SetSpec, RollBack, PrepareRollback, CancelRollback, FinishRollout, PauseRollout, StallRollout, ResumeRollout, Note:
		return InProject{c.view.name, cmd}
	case StartCanary, Promote, EndCanary, BeginRebuild, Adopt, FinishAdoption, ReturnAdopted, IgnoreForeign:
		// InProject rejects these, which would otherwise change the main project.
		return InProject{c.view.name, cmd}
	}
	return cmd
}

func (cmd InProject) apply(ch *change) error {
	if err := CheckProjectName(cmd.Project); err != nil {
		return refuse("%v", err)
	}
	ch.switchTo(cmd.Project)
	switch inner := cmd.Command.(type) {
	case SetSpec:
		return ch.deployProject(inner)
	case RollBack, PrepareRollback, CancelRollback, FinishRollout, PauseRollout, StallRollout, ResumeRollout, Note:
		if p, ok := ch.Projects.Get(cmd.Project); !ok || p.Removed() {
			return refuse("project %q not found", cmd.Project)
		}
		return inner.apply(ch)
	}
	return refuse("only the main project supports this")
}

// ProjectOptions holds the settings of a side project that are not part of its revisions. A nil
// field leaves the setting as it is.
type ProjectOptions struct {
	// Expire and Idle are as in Project.
	Expire *time.Duration `json:"expire,omitempty"`
	Idle   *time.Duration `json:"idle,omitempty"`
}

// ProjectWith returns the side project of this view as a deploy with the options would leave it,
// or the reason why the project cannot be deployed.
func (c Cluster) ProjectWith(o ProjectOptions) (Project, error) {
	if c.view == nil {
		return Project{}, errors.New("--expire and --idle require --project")
	}
	p, exists := c.Projects.Get(c.Scope())
	wasPreview := p.IsPreview()
	p, err := c.withDeclaration(p, exists)
	if err != nil {
		return p, err
	}
	mustExpire := p.IsPreview()
	p.Name = c.Scope()
	if o.Expire != nil {
		p.Expire = *o.Expire
	}
	if o.Idle != nil {
		p.Idle = *o.Idle
	}
	switch {
	case p.Expire < 0 || p.Idle < 0:
		return p, errors.New("--expire and --idle must not be negative")
	case p.Removing():
		return p, fmt.Errorf("project %s is being removed; supervisord projects shows what the removal is waiting for", p.Name)
	case exists && !wasPreview && p.IsPreview():
		return p, fmt.Errorf("project %s was created without --expire, which would delete its data; choose another name", p.Name)
	case mustExpire && !p.IsPreview():
		return p, fmt.Errorf("project %s is a preview and cannot become permanent; choose another name", p.Name)
	}
	return p, nil
}

func (ch *change) deployProject(cmd SetSpec) error {
	p, err := ch.ProjectWith(cmd.Options)
	if err == nil {
		err = p.CheckIdle(cmd.Spec)
	}
	if err != nil {
		return refuse("%v", err)
	}
	before := ch.Projects
	if ch.Supports(stateformat.Maintenance) {
		// The check for conflicts depends on the kind of the project, which may be new.
		ch.Projects = ch.Projects.Put(p.Name, p)
	}
	if err := cmd.apply(ch); err != nil {
		ch.Projects = before
		return err
	}
	if p.Created.IsZero() || p.Removed() {
		p.Created = ch.now
		p.Removal = ProjectRemoval{}
	}
	if p.IsPreview() {
		p.Expires = ch.now.Add(p.Expire)
	}
	ch.Projects = ch.Projects.Put(p.Name, p)
	return nil
}

// eachProject calls f in the view of every project.
func (ch *change) eachProject(f func()) {
	was := ch.Scope()
	for _, name := range ch.scopes() {
		ch.switchTo(name)
		f()
	}
	ch.switchTo(was)
}
