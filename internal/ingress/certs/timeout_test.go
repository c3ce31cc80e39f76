package certs

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"
)

func TestOrderTimeoutIncludesDNSWait(t *testing.T) {
	if got := orderTimeout(Settings{DNS: &DNS{Wait: 10 * time.Minute}}); got < orderWithin+10*time.Minute {
		t.Errorf("an order with a 10m wait times out after %s", got)
	}
}

func TestOrderTimeoutDoesNotBlameCA(t *testing.T) {
	err := asFailure(fmt.Errorf("waiting for solver: %w", context.DeadlineExceeded))
	if f, ok := errors.AsType[*Failure](err); !ok || f.Unreachable {
		t.Errorf("error %+v", err)
	}
}
