// Package autoscaletest compares scaling rules. It has a model of a service under load
// ([Trial]), loads of many kinds ([Loads], [ReadLoads], [HardCases]), and the rules of others:
// [HPA] of Kubernetes, [KPA] of Knative, plain [Thresholds] and the [Optimum], which knows what
// will come.
package autoscaletest
