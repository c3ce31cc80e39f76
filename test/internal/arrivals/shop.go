package arrivals

import (
	"fmt"
	"math/rand/v2"
)

// Shop is a Load.Next for a shop. /checkout gets 3% of the requests, and the other paths have IDs.
// One request in five is a POST.
func Shop(random *rand.Rand) Request {
	r := Request{Path: fmt.Sprint("/items/", random.IntN(1000))}
	if random.IntN(100) < 3 {
		r.Path = "/checkout"
	}
	if random.IntN(5) == 0 {
		r.Form = "quantity=1"
	}
	return r
}
