//go:build chart && linux

package charttest

import "slices"

// These are the parts of Kubernetes' objects that the tests read.

// object is an object, or a part of one, to send.
type object = map[string]any

type objectMeta struct {
	Name, Namespace, UID       string
	Labels                     map[string]string
	DeletionTimestamp          string
	DeletionGracePeriodSeconds int
}

type pod struct {
	Metadata objectMeta
	Spec     podSpec
	Status   struct{ Conditions []condition }
}

type condition struct{ Type, Status string }

// key names the pod, and those that replace it.
func (p pod) key() string { return p.Metadata.Namespace + "/" + p.Metadata.Name }

func (p pod) path() string {
	return "/api/v1/namespaces/" + p.Metadata.Namespace + "/pods/" + p.Metadata.Name
}

func (p pod) isDeleted() bool { return p.Metadata.DeletionTimestamp != "" }

func (p pod) isReady() bool {
	return !p.isDeleted() && slices.Contains(p.Status.Conditions, condition{"Ready", "True"})
}

func (p pod) component() string { return p.Metadata.Labels["app.kubernetes.io/component"] }

func (p pod) isBroker() bool { return p.component() == "broker" }

type podSpec struct {
	NodeName                      string
	RestartPolicy                 string
	TerminationGracePeriodSeconds int
	EnableServiceLinks            *bool
	SecurityContext               struct{ RunAsUser, FSGroup int }
	Affinity                      map[string]map[string]any
	InitContainers, Containers    []container
	Volumes                       []volume
}

type container struct {
	Name, Image  string
	Args         []string
	Env          []variable
	Ports        []containerPort
	VolumeMounts []volumeMount
	Resources    struct{ Limits map[string]any }

	SecurityContext              struct{ ReadOnlyRootFilesystem bool }
	StartupProbe, ReadinessProbe *probe
	Lifecycle                    struct{ PreStop *handler }
}

type handler struct {
	Exec struct{ Command []string }
}

type variable struct {
	Name, Value string
	ValueFrom   struct{ FieldRef struct{ FieldPath string } }
}

type containerPort struct {
	Name          string
	ContainerPort int
}

type probe struct {
	HTTPGet struct{ Path, Port, Scheme string }
}

type volumeMount struct {
	Name, MountPath string
	ReadOnly        bool
}

type volume struct {
	Name                  string
	PersistentVolumeClaim *struct{ ClaimName string }
	Secret, ConfigMap     *projection
}

// projection is the volume of a Secret or a ConfigMap.
type projection struct {
	Name, SecretName string
	Items            []struct{ Key, Path string }
	Optional         bool
}

type endpointSlice struct {
	Metadata  objectMeta
	Endpoints []struct {
		Addresses  []string
		Hostname   string
		Conditions struct{ Ready bool }
	}
}
