package sample

import (
	"testing"

	"go.uber.org/goleak"

	"github.com/supervisord/supervisord/internal/host/docker/enginetest"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// kit is shared by the tests of this package, so that they use one image.
var kit enginetest.Kit

func TestMain(m *testing.M) { testenv.Main(m, kit.Close, func() error { return goleak.Find() }) }
