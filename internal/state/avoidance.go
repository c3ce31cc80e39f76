package state

import "time"

// Symptom is the reason that nginx avoids an instance.
type Symptom string

// The symptoms, each compared with the other instances of the site.
const (
	// SymptomErrors means that requests end with a 5xx status.
	SymptomErrors Symptom = "errors"
	// SymptomHangs means that requests get no response before their clients or nginx give up.
	SymptomHangs Symptom = "hangs"
	// SymptomSlow means that responses arrive, but take many times longer.
	SymptomSlow Symptom = "slow"
)

// Avoidance is the evidence against an instance that nginx avoids. It exists only while the site's other
// instances work.
type Avoidance struct {
	Symptom Symptom `json:"symptom"`
	// Hurt is the number of requests with a symptom.
	Hurt int `json:"hurt"`
	// Lasted is the time from the start of the avoidance to the latest request that tested the instance
	// and had a symptom. It does not grow without requests.
	Lasted time.Duration `json:"lasted,omitzero"`
}

// Phrase completes a sentence that starts with the instance.
func (s Symptom) Phrase() string {
	switch s {
	case SymptomHangs:
		return "does not respond to requests"
	case SymptomSlow:
		return "is far slower than the other instances"
	}
	return "fails requests that the other instances serve"
}

// ReportAvoidance records why nginx avoids a ready instance. An empty Symptom means that nginx uses the
// instance again.
type ReportAvoidance struct {
	ID      string  `json:"id"`
	Symptom Symptom `json:"symptom,omitempty"`
}

func (cmd ReportAvoidance) apply(ch *change) error {
	i, ok := ch.Instances.Get(cmd.ID)
	switch {
	case !ok:
		return refuse("instance %q not found", cmd.ID)
	case i.Phase != Ready:
		return refuse("%s is %s; only a ready instance can be avoided", i.Name, i.Phase)
	case i.Avoided == "" && cmd.Symptom != "":
		e := instanceEvent(EventInstanceAvoided, i)
		e.Reason = string(cmd.Symptom)
		ch.event(e)
	case i.Avoided != "" && cmd.Symptom == "":
		ch.event(instanceEvent(EventInstanceReadmitted, i))
	}
	i.Avoided = cmd.Symptom
	ch.Instances = ch.Instances.Put(i.ID, i)
	return nil
}
