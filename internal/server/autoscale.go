package server

import (
	"net/http"

	"github.com/supervisord/supervisord/internal/observe/series"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

// autoscaleEdit is the body of POST /v1/services/{name}/autoscale.
type autoscaleEdit struct {
	// Values maps keys of x-autoscale, such as max or cpu.scale_out_above, to counts,
	// fractions, rates per second or seconds.
	Values map[string]float64 `json:"values"`
	By     string             `json:"by,omitempty"`
}

// scalingParams returns the query parameters of a preview.
func scalingParams() (params []param) {
	const meaning = "Proposed value of this x-autoscale key: a count, a rate per second, seconds, or a fraction (0.7 is 70%)"
	for _, key := range series.ScaleKeys() {
		params = append(params, param{key, paramString, meaning})
	}
	return params
}

// editAutoscale deploys the active compose file with other scaling bounds or thresholds.
func (s *server) editAutoscale(r *http.Request) (any, error) {
	var body autoscaleEdit
	if err := readBody(r, &body); err != nil {
		return nil, err
	}
	name := r.PathValue("name")
	c := s.current(r)
	service, ok := c.Spec.Services[name]
	switch {
	case !ok:
		return nil, noService(name)
	case service.Autoscale == nil:
		return nil, &api.Error{Status: http.StatusConflict, Message: name + " is not autoscaled", Hint: "add x-autoscale to the compose file"}
	}
	_, keys, err := series.EditService(*service.Autoscale, service.Idle > 0, body.Values)
	switch {
	case err != nil:
		return nil, invalid("body: values: %v", err)
	case len(keys) == 0:
		active, _ := c.Releases.Get(state.ReleaseKey(c.Spec.Revision))
		return api.Deployed{Release: s.view(r).release(active), Unchanged: true, LastEvent: c.LastEvent}, nil
	case c.Spec.Source == "":
		return nil, &api.Error{Status: http.StatusConflict, Message: "the text of the active compose file is not available", Hint: "edit the file and deploy it"}
	}
	text, err := s.backend.SetAutoscale([]byte(c.Spec.Source), state.Unqualify(c.Scope(), name), keys)
	if err != nil {
		return nil, &api.Error{Status: http.StatusConflict, Message: "the scaling settings " + err.Error(), Hint: "edit the compose file and deploy it"}
	}
	deployer, err := s.deployer(r, state.ProjectOptions{})
	if err != nil {
		return nil, err
	}
	done, err := deployer.Deploy(r.Context(), api.Deploy{Text: string(text), By: body.By, Base: c.Spec.Revision})
	if err != nil {
		return nil, notCommitted(err)
	}
	v := s.view(r)
	found, _ := v.Releases.Get(state.ReleaseKey(done.Revision))
	if p := found.Spec.Services[name].Autoscale; p != nil {
		if _, left, err := series.EditService(*p, found.Spec.Services[name].Idle > 0, body.Values); err != nil || len(left) > 0 {
			return nil, &api.Error{Status: http.StatusConflict, Message: "the compose file was changed, but an override file sets these keys too", Hint: "edit the override file and deploy it"}
		}
	}
	return api.Deployed{Release: v.release(found), Rescaled: []string{name}, LastEvent: c.LastEvent}, nil
}
