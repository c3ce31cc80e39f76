package series

import (
	"time"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/state"
)

// Answer is the response to GET /v1/series.
type Answer struct {
	// From is the start of the first step and To is the end of the last.
	From        time.Time `json:"from"`
	To          time.Time `json:"to"`
	StepSeconds int       `json:"step_seconds"`
	Series      []Series  `json:"series"`
	Marks       []Mark    `json:"marks"`
	// Incomplete lists the hosts whose data is missing, with the reasons.
	Incomplete []string `json:"incomplete,omitempty"`
}

// Series is one metric of one subject over time.
type Series struct {
	Metric string `json:"metric"`
	// Unit is "ratio", "per second", "seconds", "requests", "instances", "cores" or "bytes", among others.
	Unit string `json:"unit"`
	// Exactly one of Service, Instance and Host is set.
	Service  string `json:"service,omitempty"`
	Instance string `json:"instance,omitempty"`
	Host     string `json:"host,omitempty"`
	// Points has one value per step, or null if there is no data for the step.
	Points []exchange.Figure `json:"points"`
}

// Mark is an event to show on a chart: a scale event, a deploy or a failure.
type Mark struct {
	At       time.Time       `json:"at"`
	Kind     state.EventKind `json:"kind"`
	Severity state.Severity  `json:"severity"`
	Service  string          `json:"service,omitempty"`
	Instance string          `json:"instance,omitempty"`
	Host     string          `json:"host,omitempty"`
	Message  string          `json:"message"`
}
