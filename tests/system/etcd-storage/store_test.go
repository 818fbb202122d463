// Kubernetes' store, and the hooks that the exported tests take. They use only the store's public interface.

package storage_test

import (
	"bytes"
	"context"
	"errors"
	"strconv"
	"sync/atomic"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/kubernetes"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/apiserver/pkg/apis/example"
	examplev1 "k8s.io/apiserver/pkg/apis/example/v1"
	"k8s.io/apiserver/pkg/storage"
	"k8s.io/apiserver/pkg/storage/cacher"
	"k8s.io/apiserver/pkg/storage/etcd3"
	support "k8s.io/apiserver/pkg/storage/feature"
	suite "k8s.io/apiserver/pkg/storage/testing"
	"k8s.io/apiserver/pkg/storage/value"
	"k8s.io/utils/clock"
)

const (
	// The tests keep their objects under this key.
	podsKey = "/pods"
	// Stands for encryption: every stored value begins with it.
	valuePrefix = "test!"
)

var pods = schema.GroupResource{Resource: "pods"}

func newPod() runtime.Object  { return &example.Pod{} }
func newPods() runtime.Object { return &example.PodList{} }

// Store is a store whose transformer of values a test can replace.
type Store struct {
	storage.Interface
	client      *kubernetes.Client
	codec       runtime.Codec
	usual       *suite.PrefixTransformer
	transformer *Replaceable
	ranges      *suite.KVRecorder
}

// arguments returns a value for each type that an exported test takes.
func arguments(t *testing.T, client *kubernetes.Client, cached bool) []any {
	store := &Store{
		client:      client,
		codec:       newCodec(t),
		usual:       suite.NewPrefixTransformer([]byte(valuePrefix), false),
		transformer: &Replaceable{},
		ranges:      suite.NewKVRecorder(client.KV),
	}
	lists := suite.NewKubernetesRecorder(client.Kubernetes)
	client.KV, client.Kubernetes = store.ranges, lists
	store.transformer.use(store.usual)
	store.open(t)
	if cached {
		store.addCache(t)
	}
	return []any{
		t.Context(), t, store, store.codec, store.usual, lists,
		suite.KeyValidation(store.checkStored),
		suite.CallsValidation(store.checkReads),
		suite.IncreaseRVFunc(store.raiseRevision),
		suite.Compaction(store.compact),
	}
}

func newCodec(t *testing.T) runtime.Codec {
	scheme := runtime.NewScheme()
	meta.AddToGroupVersion(scheme, meta.SchemeGroupVersion)
	must(t, errors.Join(example.AddToScheme(scheme), examplev1.AddToScheme(scheme)))
	return serializer.NewCodecFactory(scheme).LegacyCodec(examplev1.SchemeGroupVersion)
}

func (store *Store) open(t *testing.T) {
	// With the interval 0 it never compacts, and only observes compactions.
	compactor := etcd3.NewCompactor(store.client.Client, 0, clock.RealClock{}, nil)
	t.Cleanup(compactor.Stop)
	// The store adds this time to each TTL. The default is longer than the tests wait for an expiry.
	leases := etcd3.NewDefaultLeaseManagerConfig()
	leases.ReuseDurationSeconds = 1
	versioner := storage.APIObjectVersioner{}
	opened := etcd3.New(store.client, compactor, store.codec, newPod, newPods, "", podsKey, pods,
		store.transformer, leases, etcd3.NewDefaultDecoder(store.codec, versioner), versioner)
	t.Cleanup(opened.Close)
	opened.SetKeysFunc(store.keys)
	store.Interface = opened
}

func (store *Store) addCache(t *testing.T) {
	// Kubernetes decides this by the version in the server's status. Without it, lists would bypass the cache.
	waitFor(t, "Kubernetes to trust reports of progress", func() bool {
		return support.DefaultFeatureSupportChecker.Supports(storage.RequestWatchProgress)
	})
	cache, err := cacher.NewCacherFromConfig(cacher.Config{
		Storage:             store.Interface,
		Versioner:           store.Versioner(),
		Codec:               store.codec,
		GroupResource:       pods,
		ResourcePrefix:      podsKey,
		NewFunc:             newPod,
		NewListFunc:         newPods,
		GetAttrsFunc:        storage.DefaultNamespaceScopedAttr,
		KeyFunc:             func(pod runtime.Object) (string, error) { return storage.NamespaceKeyFunc(podsKey, pod) },
		EventsHistoryWindow: cacher.DefaultEventFreshDuration,
	})
	must(t, err)
	t.Cleanup(cache.Stop)
	waitFor(t, "the cache", cache.Ready)
	front := cacher.NewCacheDelegator(cache, store.Interface)
	t.Cleanup(front.Stop)
	store.Interface = front
}

// keys tells the store's statistics which objects exist.
func (store *Store) keys(ctx context.Context) (keys []string, err error) {
	answer, err := store.client.KV.Get(ctx, podsKey+"/", clientv3.WithPrefix(), clientv3.WithKeysOnly())
	if err != nil {
		return nil, err
	}
	for _, row := range answer.Kvs {
		keys = append(keys, string(row.Key))
	}
	return keys, nil
}

// checkStored reads a key without the store. The revision belongs to the key, so it must not be in the value.
func (store *Store) checkStored(ctx context.Context, t *testing.T, key string) {
	answer, err := store.client.KV.Get(ctx, key)
	must(t, err)
	if len(answer.Kvs) != 1 {
		t.Fatalf("%s: %d keys, expected one", key, len(answer.Kvs))
	}
	var pod example.Pod
	must(t, runtime.DecodeInto(store.codec, bytes.TrimPrefix(answer.Kvs[0].Value, []byte(valuePrefix)), &pod))
	if pod.ResourceVersion != "" || pod.SelfLink != "" {
		t.Errorf("%s is stored with the version %q and the link %q", key, pod.ResourceVersion, pod.SelfLink)
	}
}

// checkReads counts the values and the pages of a list. A wrong `more` or `count` of the server changes them. The store
// doubles the size of the page until it has enough objects that match.
func (store *Store) checkReads(t *testing.T, pageSize, objects uint64) {
	pages := uint64(1)
	for covered := pageSize; pageSize > 0 && covered < objects; pages++ {
		covered += pageSize << pages
	}
	values, ranges := store.usual.GetReadsAndReset(), store.ranges.GetReadsAndReset()
	if values != objects || ranges != pages {
		t.Errorf("the list read %d values in %d pages, expected %d in %d", values, ranges, objects, pages)
	}
}

func (store *Store) raiseRevision(ctx context.Context, t *testing.T) {
	_, err := store.client.KV.Put(ctx, "unrelated", "")
	must(t, err)
}

// compact compacts as kube-apiserver does, and waits until the store has heard of it through its watch.
func (store *Store) compact(ctx context.Context, t *testing.T, resourceVersion string) {
	revision, err := strconv.ParseInt(resourceVersion, 10, 64)
	must(t, err)
	// The transaction must name the number of earlier compactions. If that is wrong, it returns the right one.
	earlier, _, compacted, err := etcd3.Compact(ctx, store.client.Client, 0, revision)
	if err == nil && compacted != revision {
		_, _, _, err = etcd3.Compact(ctx, store.client.Client, earlier, revision)
	}
	must(t, err)
	waitFor(t, "the store to see the compaction", func() bool { return store.CompactRevision() == revision })
}

func (store *Store) UpdatePrefixTransformer(modify suite.PrefixTransformerModifier) (undo func()) {
	changed := modify(suite.NewPrefixTransformer([]byte(valuePrefix), false))
	return store.transformer.use(changed)
}

// CorruptTransformer makes every value unreadable, with the error that the store takes for corruption.
func (store *Store) CorruptTransformer() (undo func()) {
	otherKey := suite.NewPrefixTransformer([]byte("another prefix"), false)
	return store.transformer.use(etcd3.WithCorruptObjErrorHandlingTransformer(otherKey))
}

// Replaceable passes each value to the transformer that is in use.
type Replaceable struct {
	current atomic.Pointer[value.Transformer]
}

func (r *Replaceable) use(next value.Transformer) (undo func()) {
	previous := r.current.Swap(&next)
	return func() { r.current.Store(previous) }
}

func (r *Replaceable) TransformFromStorage(ctx context.Context, data []byte, key value.Context) ([]byte, bool, error) {
	return (*r.current.Load()).TransformFromStorage(ctx, data, key)
}

func (r *Replaceable) TransformToStorage(ctx context.Context, data []byte, key value.Context) ([]byte, error) {
	return (*r.current.Load()).TransformToStorage(ctx, data, key)
}
