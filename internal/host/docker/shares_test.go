package docker

import (
	"math"
	"testing"
)

func TestReservationWeighsBetweenNoneAndTheDaemon(t *testing.T) {
	for _, cores := range []float64{0.0001, 0.25, 1, 4, 512} {
		shares := float64(reservedShares(cores))
		log := math.Log2(shares)
		for conversion, weight := range map[string]float64{
			"cgroup v1":  shares * 100 / 1024,
			"runc 1.1":   math.Floor(1 + (shares-2)*9999/262142),
			"runc 1.3.2": math.Ceil(math.Pow(10, (log*log+125*log)/612-7.0/34)),
		} {
			if weight < 100 || weight >= 500 {
				t.Errorf("%g cores weigh %g with %s", cores, weight, conversion)
			}
		}
	}
}
