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
