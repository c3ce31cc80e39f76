package main

import (
	"errors"
	"testing"
)

func TestSecondRunIsRejected(t *testing.T) {
	cache := t.TempDir()
	first, err := lockMachine(cache)
	if err != nil {
		t.Fatal(err)
	}
	defer first.Close()
	if _, err := lockMachine(cache); !errors.Is(err, errBusy) {
		t.Errorf("got %v, want %v", err, errBusy)
	}
}
