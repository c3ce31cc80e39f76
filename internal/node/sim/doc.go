// Package sim simulates entire clusters in virtual time. It contains only tests.
//
// Each host runs the real package node, with the real Raft log, planner and agent, on models of
// everything else. A seed determines what happens. Invariants are checked at every commit, at
// every engine action and at the end. docs/internals/testing.md describes how to run it.
//
// A file's prefix names its role. The file of a small feature, such as scenario_sleep, also has
// the feature's model and checks. These are the files to start with, without "_test.go":
//
//	run_*                 plays the seeds
//	  run                 the flags, and the runs of the fixed project
//	  run_generated       the runs of generated scenarios
//	  run_world           plays one scenario
//	  run_shrink          reduces a failing scenario
//	  run_replay          seeds the runtime, with the overlay of test/internal/replay
//	scenario_*            what happens
//	  scenario            a scenario as plain data
//	  scenario_generate   draws a scenario from a seed
//	  scenario_features   what a seed can draw
//	  scenario_steps      the operator's commands and the faults
//	  scenario_collisions each operation with each fault
//	  scenario_directed   fixed scenarios for what few seeds reach
//	  scenario_chaos      random disturbances of the fixed project
//	model_*               what surrounds the daemons
//	  model_cluster       the hosts and the trace
//	  model_host          one host and its daemon
//	  model_net           the network
//	  model_programs      the applications and their flaws
//	  model_clients       the requests
//	  model_cli           the calls of deploy, up and down
//	  model_data          the contents of storage
//	check_*               the invariants
//	  check_commits       the checks of every commit
//	  check_engine        the checks of every engine action
//	  check_deploys       the checks of dry runs and exit codes
//	  check_safety        what must never happen
//	  check_liveness      what must happen within a time limit
//	  check_coverage      the commands and passes that the seeds must reach
//	  check_defects       knownDefects, whose violations are counted and fail no test
//	  check_harm          the checks that detect known defects
package sim
