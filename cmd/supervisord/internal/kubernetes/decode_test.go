package kubernetes

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	autoscalingv2 "k8s.io/api/autoscaling/v2"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/api/validate/content"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"
	strictjson "sigs.k8s.io/json"
	"sigs.k8s.io/yaml"
)

// manifests maps "Kind/name" to an object of the Kubernetes API.
type manifests map[string]metav1.Object

func objectOf(t metav1.TypeMeta) metav1.Object {
	return map[string]metav1.Object{
		"v1 Secret": &corev1.Secret{}, "v1 Service": &corev1.Service{}, "v1 PersistentVolumeClaim": &corev1.PersistentVolumeClaim{},
		"apps/v1 Deployment": &appsv1.Deployment{}, "apps/v1 StatefulSet": &appsv1.StatefulSet{}, "apps/v1 DaemonSet": &appsv1.DaemonSet{},
		"batch/v1 Job": &batchv1.Job{}, "batch/v1 CronJob": &batchv1.CronJob{}, "networking.k8s.io/v1 Ingress": &networkingv1.Ingress{},
		"autoscaling/v2 HorizontalPodAutoscaler": &autoscalingv2.HorizontalPodAutoscaler{},
	}[t.APIVersion+" "+t.Kind]
}

// decode reads an export's YAML as the API server does with strict validation:
// unknown fields, duplicate fields and wrong case are errors. It also checks
// that the JSON output is equivalent, and that references resolve.
func decode(t *testing.T, e Export) manifests {
	t.Helper()
	all := manifests{}
	for n, document := range strings.Split("\n"+e.YAML(), "\n---\n")[1:] {
		data, err := yaml.YAMLToJSONStrict([]byte(document))
		var kind metav1.TypeMeta
		if err == nil {
			err = json.Unmarshal(data, &kind)
		}
		object := objectOf(kind)
		if err != nil || object == nil {
			t.Fatalf("%v: %v in\n%s", kind, err, document)
		}
		if strict, err := strictjson.UnmarshalStrict(data, object); err != nil || len(strict) > 0 {
			t.Fatalf("%v %v in\n%s", err, strict, document)
		}
		direct, err := json.Marshal(e.Objects[n])
		if err == nil {
			direct, err = yaml.YAMLToJSON(direct)
		}
		if err != nil || string(direct) != string(data) {
			t.Errorf("the JSON output differs (%v):\n%s\n%s", err, direct, data)
		}
		key := kind.Kind + "/" + object.GetName()
		if all[key] != nil || len(validation.IsDNS1035Label(object.GetName())) > 0 {
			t.Errorf("%s is a duplicate or has an invalid name", key)
		}
		all[key] = object
	}
	for key := range all {
		for _, problem := range all.problems(key) {
			t.Errorf("%s: %s", key, problem)
		}
	}
	return all
}

// pod returns the pod template of a workload, or nil.
func (all manifests) pod(key string) *corev1.PodTemplateSpec {
	switch o := all[key].(type) {
	case *appsv1.Deployment:
		return &o.Spec.Template
	case *appsv1.StatefulSet:
		return &o.Spec.Template
	case *appsv1.DaemonSet:
		return &o.Spec.Template
	case *batchv1.Job:
		return &o.Spec.Template
	case *batchv1.CronJob:
		return &o.Spec.JobTemplate.Spec.Template
	}
	return nil
}

// problems returns an object's invalid names and broken references.
func (all manifests) problems(key string) (found []string) {
	switch o := all[key].(type) {
	case *networkingv1.Ingress:
		for _, rule := range o.Spec.Rules {
			for _, path := range rule.HTTP.Paths {
				to := path.Backend.Service
				s, ok := all["Service/"+to.Name].(*corev1.Service)
				if !ok || !slices.ContainsFunc(s.Spec.Ports, func(p corev1.ServicePort) bool { return p.Port == to.Port.Number }) {
					found = append(found, fmt.Sprint("no Service has ", to))
				}
			}
		}
	case *autoscalingv2.HorizontalPodAutoscaler:
		if to := o.Spec.ScaleTargetRef; all[to.Kind+"/"+to.Name] == nil {
			found = append(found, "the target does not exist")
		}
	case *corev1.Service:
		name := o.Spec.Selector[nameLabel]
		if all["Deployment/"+name] == nil && all["StatefulSet/"+name] == nil && all["DaemonSet/"+name] == nil {
			found = append(found, "the selector matches no pod")
		}
	case *corev1.Secret:
		for name := range o.Data {
			found = append(found, validation.IsConfigMapKey(name)...)
		}
	}
	if pod := all.pod(key); pod != nil {
		found = append(found, all.podProblems(pod)...)
	}
	return found
}

func (all manifests) podProblems(pod *corev1.PodTemplateSpec) (found []string) {
	for _, names := range []map[string]string{pod.Labels, pod.Annotations} {
		for name := range names {
			found = append(found, content.IsLabelKey(name)...)
		}
	}
	volumes := map[string]bool{}
	for _, v := range pod.Spec.Volumes {
		found = append(found, validation.IsDNS1123Label(v.Name)...)
		if claim := v.PersistentVolumeClaim; volumes[v.Name] || (claim != nil && all["PersistentVolumeClaim/"+claim.ClaimName] == nil) {
			found = append(found, "volume "+v.Name+" is a duplicate or has no claim")
		}
		volumes[v.Name] = true
	}
	c := pod.Spec.Containers[0]
	for _, m := range c.VolumeMounts {
		if !volumes[m.Name] {
			found = append(found, "no volume "+m.Name)
		}
	}
	for _, e := range c.Env {
		if e.ValueFrom == nil {
			continue
		}
		ref := e.ValueFrom.SecretKeyRef
		if s, ok := all["Secret/"+ref.Name].(*corev1.Secret); ok && s.Data[ref.Key] == nil {
			found = append(found, "the Secret lacks "+ref.Key)
		}
	}
	return found
}
