package backup_test

import (
	"bytes"
	"errors"
	"testing"

	"filippo.io/age"

	"github.com/supervisord/supervisord/backup"
)

func TestPackedObjects(t *testing.T) {
	signer, err := backup.NewSigner(bytes.Repeat([]byte{1}, 32))
	if err != nil {
		t.Fatal(err)
	}
	key, err := age.GenerateHybridIdentity()
	if err != nil {
		t.Fatal(err)
	}
	data := []byte("a committed row")
	for _, recipients := range [][]string{nil, {key.Recipient().String()}} {
		object, err := signer.Pack("a/1", data, recipients)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := backup.Unpack("a/1", object, len(data), signer.String(), backup.Keys{key}); err != nil || !bytes.Equal(got, data) {
			t.Errorf("got %q, %v", got, err)
		}
		if _, err := backup.Unpack("a/1", object, len(data), signer.String(), nil); errors.Is(err, backup.ErrNoKey) != (recipients != nil) || (recipients != nil && bytes.Contains(object, data)) {
			t.Errorf("recipients %v, without a key: %v", recipients, err)
		}
		changed := bytes.Clone(object)
		changed[len(changed)-1] ^= 1
		for name, object := range map[string][]byte{"a/2": object, "a/1": changed, "a/3": object[:10]} {
			if _, err := backup.Unpack(name, object, len(data), signer.String(), backup.Keys{key}); !errors.Is(err, backup.ErrDamaged) {
				t.Errorf("%s: got %v, want damage", name, err)
			}
		}
	}
}
