package state

// routingNeedsNamesFormat reports whether an older host would route the spec's
// requests or place its instances differently.
func (s Spec) routingNeedsNamesFormat() bool {
	for _, service := range s.Services {
		if service.Global || len(service.MountedFiles) > 0 {
			return true
		}
		if in := service.Ingress; in != nil && (in.IsGateway() || in.BufferResponses) {
			return true
		}
	}
	return false
}

// disablesBuffering reports whether a site has "buffer_responses: false", which an older
// host would drop from the spec.
func (s Spec) disablesBuffering() bool {
	for _, service := range s.Services {
		if service.Ingress != nil && service.Ingress.StreamResponses {
			return true
		}
	}
	return false
}

// withoutStreamResponses returns the spec as an older host stores it. The hash changes, so that the
// same file is a new revision after the upgrade.
func (s Spec) withoutStreamResponses() Spec {
	services := map[string]Service{}
	for name, service := range s.Services {
		if service.Ingress != nil {
			service.Ingress = new(*service.Ingress)
			service.Ingress.StreamResponses = false
		}
		services[name] = service
	}
	s.Services, s.Hash = services, mix(s.Hash, "default buffering")
	return s
}
