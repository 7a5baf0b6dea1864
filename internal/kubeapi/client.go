package kubeapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"path"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/json"
	_ "k8s.io/client-go/plugin/pkg/client/auth/oidc" // for auth-provider in a kubeconfig, as kubectl has it
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/klog/v2"
)

// ErrNoLogin means that there is neither a kubeconfig nor the token of a pod.
var ErrNoLogin = errors.New("no kubeconfig names an API server: give --kubeconfig, or set KUBECONFIG")

// A Login is kubectl's --kubeconfig, --context and --server. Empty values have kubectl's defaults.
type Login struct{ Kubeconfig, Context, Server string }

func (l Login) load() clientcmd.ClientConfig {
	rules := clientcmd.NewDefaultClientConfigLoadingRules()
	rules.ExplicitPath, rules.MigrationRules, rules.WarnIfAllMissing = l.Kubeconfig, nil, false
	overrides := &clientcmd.ConfigOverrides{CurrentContext: l.Context}
	overrides.ClusterInfo.Server = l.Server
	return clientcmd.NewNonInteractiveDeferredLoadingClientConfig(rules, overrides)
}

// Namespace returns the namespace of the context. It needs no kubeconfig, unless the login names one.
func (l Login) Namespace() (string, error) {
	namespace, _, err := l.load().Namespace()
	if err != nil && l != (Login{}) {
		return "", fmt.Errorf("read the kubeconfig: %w", err)
	}
	return cmp.Or(namespace, "default"), nil
}

// CurrentContext returns the context that the login uses, or "" inside a cluster.
func (l Login) CurrentContext() string {
	raw, _ := l.load().RawConfig() // Connect reports the error
	return cmp.Or(l.Context, raw.CurrentContext)
}

// A Client sends requests to an API server. It is safe for concurrent use.
type Client struct {
	config *rest.Config
	rest   *rest.RESTClient
}

// quiet ends the log of the library, which reports the end of each stream as an error.
var quiet = sync.OnceFunc(func() { klog.SetSlogLogger(slog.New(slog.DiscardHandler)) })

// Connect returns a client. Nothing is sent yet.
func (l Login) Connect() (*Client, error) {
	quiet()
	config, err := l.load().ClientConfig()
	if clientcmd.IsEmptyConfig(err) {
		return nil, ErrNoLogin
	} else if err != nil {
		return nil, fmt.Errorf("read the kubeconfig: %w", err)
	}
	config.UserAgent, config.QPS, config.WarningHandler = "requorum", -1, rest.NoWarnings{}
	config.NegotiatedSerializer = serializer.NewCodecFactory(scheme()).WithoutConversion()
	c := &Client{config: config}
	if c.rest, err = rest.UnversionedRESTClientFor(config); err != nil {
		return nil, fmt.Errorf("use the kubeconfig: %w", err)
	}
	return c, nil
}

// Server returns the URL of the API server.
func (c *Client) Server() string { return c.config.Host }

// Path returns the path of an object. namespace and name can be empty.
func Path(apiVersion, resource, namespace, name string) string {
	root := "/apis"
	if apiVersion == "v1" {
		root = "/api"
	}
	if namespace != "" {
		namespace = "namespaces/" + url.PathEscape(namespace)
	}
	return path.Join(root, apiVersion, namespace, resource, url.PathEscape(name))
}

// Get returns the object or the list at a path, which can have a query. It returns nil if there is none.
func (c *Client) Get(ctx context.Context, path string) (Object, error) {
	o, err := send(ctx, c.rest.Get(), path, nil)
	if Code(err) == http.StatusNotFound {
		return nil, nil
	}
	return o, err
}

// GetText returns what is no object, such as the log of a pod. The path can have a query.
func (c *Client) GetText(ctx context.Context, path string) (string, error) {
	text, err := c.rest.Get().RequestURI(path).Timeout(time.Minute).DoRaw(ctx)
	return string(text), err
}

// Create adds an object to the list at a path.
func (c *Client) Create(ctx context.Context, path string, o Object) (Object, error) {
	return send(ctx, c.rest.Post().SetHeader("Content-Type", "application/json"), path, o)
}

// Patch applies a JSON merge patch. With metadata.resourceVersion or uid in it, it applies only to that object.
func (c *Client) Patch(ctx context.Context, path string, patch Object) (Object, error) {
	return send(ctx, c.rest.Patch(types.MergePatchType), path, patch)
}

// Delete deletes the object at a path if it has a uid. It is no error if there is none.
func (c *Client) Delete(ctx context.Context, path, uid string) error {
	options := Object{}.Set(uid, "preconditions", "uid")
	_, err := send(ctx, c.rest.Delete().SetHeader("Content-Type", "application/json"), path, options)
	if Code(err) == http.StatusNotFound {
		return nil
	}
	return err
}

func send(ctx context.Context, r *rest.Request, path string, body Object) (Object, error) {
	if body != nil {
		text, err := json.Marshal(body)
		if err != nil {
			return nil, err
		}
		r.Body(text)
	}
	result := r.RequestURI(path).Timeout(time.Minute).Do(ctx)
	if err := result.Error(); err != nil {
		return nil, err
	}
	var o map[string]any
	text, _ := result.Raw() // it has the same error
	err := json.Unmarshal(text, &o)
	return o, err
}

// Code returns the HTTP status in the error of a request, or 0.
func Code(err error) int {
	if s, ok := errors.AsType[*apierrors.StatusError](err); ok {
		return int(s.ErrStatus.Code)
	}
	return 0
}

// InvalidFields returns the fields for which the API server has rejected an object, such as spec.ports[0].nodePort.
func InvalidFields(err error) (fields []string) {
	if s, ok := errors.AsType[*apierrors.StatusError](err); ok && s.ErrStatus.Details != nil {
		for _, cause := range s.ErrStatus.Details.Causes {
			fields = append(fields, cause.Field)
		}
	}
	return fields
}
