package export

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"unicode"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"stadion/core"
	"stadion/core/yamlfile"
	"stadion/offers"
	"stadion/offers/kubernetes"
	"stadion/offers/kubernetes/translate"
)

const (
	// labelInstance is the label by which an exported workload selects its pods. Stadion's own pods do not have it, so
	// the two kinds can run side by side.
	labelInstance = "app.kubernetes.io/instance"
)

// Item is an app, pod or job to export, together with the routes that its load balancer labels request.
type Item struct {
	Spec core.RunSpec // for a job, its first task as an app whose ID is the job's path
	Job  *core.Job    // nil for an app or pod
	// Service is the name of the Service that the app has now. If it is empty, the export uses the name that the server
	// would choose.
	Service string
	Routes  []Route
	// Dropped describes the load balancer labels that could not be converted to Routes.
	Dropped []string
}

// Settings holds the settings of an export. The zero value is valid.
type Settings struct {
	IngressClasses map[string]string // by load balancer group
	Framework      string            // the framework name in DNS names; empty means "marathon"
	// Others lists the definitions that are not exported. They keep their names, and they may call the exported apps.
	Others []Item
	// ReadSecret returns the value of a secret. If it is nil, the exported Secrets have no values.
	ReadSecret func(offers.SecretSource) ([]byte, error)
	// NamespacePerGroup puts each stateless app into a namespace that is named after its top-level group.
	NamespacePerGroup bool
}

// ToYAML returns plain Kubernetes manifests as one YAML stream, for users who migrate away from Marathon's API. The
// manifests name no namespace. The options may be nil.
//
// Each app and pod becomes a Deployment or a StatefulSet, and each job becomes a CronJob. They are followed
// by their Service, Ingresses, disruption budget, autoscaler, ConfigMap and Secret, where these apply. The pods match those that the
// driver would launch, except that they never use the node's network. The last object holds the DNS rules. Comments
// list the settings that could not be exported.
//
// The second result lists the definitions that have no manifest, because they cannot run on Kubernetes.
func ToYAML(c *translate.Options, specs []Item, options *Settings) ([]byte, []core.PathID, error) {
	e, err := newExport(c, specs, options)
	if err != nil {
		return nil, nil, err
	}

	var out bytes.Buffer
	for _, m := range e.manifests {
		if err := m.write(&out, ""); err != nil {
			return nil, nil, err
		}
	}

	err = writeObjects(&out, "", e.dnsConfigMap(""))
	return out.Bytes(), e.missing(), err
}

// export holds the manifests of the exported definitions, and what they need to know about the other definitions.
type export struct {
	*translate.Options
	Settings
	manifests []*manifest
	others    []*manifest          // the definitions that are not exported; only their names and Services are set
	callees   map[string]*manifest // by DNS name
	// allMentions holds the DNS names in all definitions.
	allMentions []mention
}

// manifest is the export of one app, pod or job.
type manifest struct {
	*export
	spec      core.RunSpec
	job       *core.Job
	routes    []Route
	name      string
	namespace string
	// serviceName is the name of the app's Service, whether or not it needs one.
	serviceName string
	mentions    []mention // the DNS names in the definition
	isExported  bool

	objects     []any // empty if the definition cannot run on Kubernetes
	template    *corev1.PodTemplateSpec
	ports       servicePortList // the ports that lead to the pods
	hasService  bool
	secretKeys  map[string]offers.SecretSource // the content of the exported Secret
	notExported []string                       // features without a Kubernetes equivalent
}

// newExport builds the manifests.
func newExport(c *translate.Options, specs []Item, options *Settings) (*export, error) {
	e := &export{Options: c, Settings: *cmp.Or(options, &Settings{})}
	for _, s := range specs {
		m := e.newManifest(s)
		m.isExported = true
		e.manifests = append(e.manifests, m)
	}
	for _, s := range e.Others {
		e.others = append(e.others, e.newManifest(s))
	}

	e.assignNames()
	e.indexCallees()

	for n, m := range e.manifests {
		if err := m.build(); err != nil {
			return nil, fmt.Errorf("export %s: %w", m.spec.SpecID(), err)
		}
		m.notExported = append(m.notExported, specs[n].Dropped...)
	}

	for _, m := range e.manifests {
		m.reportCalledNames()
		m.reportShortNames()
	}
	return e, nil
}

func (e *export) newManifest(s Item) *manifest {
	m := &manifest{
		export:      e,
		spec:        s.Spec,
		job:         s.Job,
		routes:      s.Routes,
		serviceName: s.Service,
		namespace:   e.Namespace,
		mentions:    findMentions(s.Spec),
	}
	if e.NamespacePerGroup {
		m.namespace = m.groupNamespace()
	}
	return m
}

// all returns the exported definitions and all others, ordered by ID.
func (e *export) all() []*manifest {
	all := slices.Concat(e.manifests, e.others)
	slices.SortStableFunc(all, func(a, b *manifest) int { return cmp.Compare(a.spec.SpecID(), b.spec.SpecID()) })
	return all
}

// assignNames chooses the names of the workloads and Services. It considers all definitions, so that two exports of
// different groups never use the same name.
func (e *export) assignNames() {
	users := make(map[string]int)

	var apps []*manifest
	var specs []core.RunSpec
	for _, m := range e.all() {
		users[translate.ReadableName(m.spec.SpecID())]++
		if m.job == nil {
			apps = append(apps, m)
			specs = append(specs, m.spec)
		}
	}

	for _, m := range e.manifests {
		id := m.spec.SpecID()
		m.name = translate.ReadableName(id)
		if users[m.name] > 1 { // two IDs can have the same readable name, such as /a/b-c and /a-b/c
			m.name = translate.ObjectName(id, m.identity())
		}
	}

	for n, name := range kubernetes.ServiceNames(specs) {
		apps[n].serviceName = cmp.Or(apps[n].serviceName, name)
	}
}

// identity returns a string that no other app, pod or job has.
func (m *manifest) identity() string {
	if m.job != nil {
		return string(m.job.Key)
	}
	return string(m.spec.SpecID())
}

// missing returns the IDs of the definitions that have no manifest.
func (e *export) missing() (ids []core.PathID) {
	for _, m := range e.manifests {
		if len(m.objects) == 0 {
			ids = append(ids, m.spec.SpecID())
		}
	}
	return ids
}

// reportNotExported adds a feature to m.notExported, unless the list already contains it.
func (m *manifest) reportNotExported(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !slices.Contains(m.notExported, text) {
		m.notExported = append(m.notExported, text)
	}
}

// write writes the list of features that are not exported, followed by the objects. The namespace may be empty.
func (m *manifest) write(out *bytes.Buffer, namespace string) error {
	fmt.Fprintf(out, "# %s\n", m.spec.SpecID())
	if m.job != nil {
		fmt.Fprintf(out, "# the job %s\n", oneLine(string(m.job.Key)))
	}
	if len(m.objects) == 0 {
		out.WriteString("# NO MANIFEST: this definition cannot run on Kubernetes\n")
	}
	for _, text := range m.notExported {
		fmt.Fprintf(out, "# not exported: %s\n", oneLine(text))
	}

	return writeObjects(out, namespace, m.objects...)
}

// oneLine replaces all unprintable characters. YAML has several kinds of line breaks, and any of them would end a comment
// and let a definition inject its own lines into the manifests.
func oneLine(text string) string {
	return strings.Join(strings.FieldsFunc(text, func(r rune) bool { return r == ' ' || !unicode.IsPrint(r) }), " ")
}

// writeObjects writes objects as YAML documents, each followed by a separator. The namespace may be empty.
func writeObjects(out *bytes.Buffer, namespace string, objects ...any) error {
	for _, o := range objects {
		fields, err := toUnstructured(o)
		if err != nil {
			return err
		}

		fields.SetNamespace(namespace)
		text, err := yamlfile.Marshal(fields.Object)
		if err != nil {
			return err
		}

		out.Write(text)
		out.WriteString("---\n")
	}
	return nil
}

// toUnstructured returns the fields of an object without its status.
func toUnstructured(o any) (*unstructured.Unstructured, error) {
	data, err := json.Marshal(o)
	if err != nil {
		return nil, err
	}

	fields := &unstructured.Unstructured{}
	err = fields.UnmarshalJSON(data)
	delete(fields.Object, "status")
	return fields, err
}

// build creates the Kubernetes objects of the definition. It creates none if the definition cannot run on Kubernetes.
func (m *manifest) build() error {
	if m.job != nil && m.job.Task == nil {
		m.reportNotExported("the whole workflow, because Kubernetes has no workflows; use a workflow engine such as Argo Workflows")
		return nil
	}

	if core.HasMembers(m.spec) {
		m.reportNotExported("the whole app, because a StatefulSet provides neither %s nor the names of members", core.MemberVariable)
		return nil
	}

	op := m.exportedLaunch()
	if op == nil {
		m.reportNotExported("the whole definition, because no node can satisfy its requirements")
		return nil
	}

	pod, err := m.BuildPod(translate.SampleName, translate.SampleName, op)
	var problems translate.UnsupportedError
	if errors.As(err, &problems) {
		m.notExported = append(m.notExported, offers.Limitations(problems).Strings()...)
		return nil
	}
	if err != nil {
		return err
	}

	if m.job == nil {
		m.reportFields("", reflect.ValueOf(m.spec))
	}
	m.notExported = append(m.notExported, m.Warnings(m.spec).Strings()...)

	m.template = new(m.podTemplate(pod))
	m.setPlacement(&m.template.Spec)
	m.reportConditionalFields(m.template)
	m.reportReferences()
	m.useOwnSecret()
	files := m.extractConfigFiles()

	if m.job != nil {
		m.objects = append(m.objects, m.cronJob())
	} else {
		m.buildApp(op)
	}
	if files != nil {
		m.objects = append(m.objects, files)
	}
	return m.addSecret()
}

// buildApp creates the workloads of an app or pod, and the objects that refer to them.
func (m *manifest) buildApp(op *offers.Operation) {
	claims := m.extractClaims(op, m.template)
	scaler := m.autoscaler(len(claims) > 0)
	replicas := new(int32(m.spec.InstanceCount()))
	if scaler != nil {
		replicas = nil // a fixed count would reset the autoscaler's scaling on every apply
	}

	m.ports = m.exportedPorts()
	ingresses := m.ingresses(&m.template.Spec, &m.ports)
	targets := m.useDefinedPortNames()
	m.objects = []any{m.workload(replicas, *m.template, claims)}

	servesPorts := len(m.ports) > 0 && core.WantsService(m.spec)
	m.hasService = servesPorts || len(ingresses) > 0
	if m.hasService {
		m.objects = append(m.objects, m.service(targets))
	}
	m.reportOwnNames()

	m.objects = append(m.objects, ingresses...)
	if budget := m.disruptionBudget(scaler != nil); budget != nil {
		m.objects = append(m.objects, budget)
	}
	if scaler != nil {
		m.objects = append(m.objects, scaler)
	}
}

// metadata returns the metadata of an exported object.
func (m *manifest) metadata(name string) metav1.ObjectMeta {
	return metav1.ObjectMeta{Name: name, Labels: map[string]string{translate.LabelAppName: m.name}}
}

// selector returns the selector for the exported pods.
func (m *manifest) selector() *metav1.LabelSelector {
	return &metav1.LabelSelector{MatchLabels: map[string]string{labelInstance: m.name}}
}
