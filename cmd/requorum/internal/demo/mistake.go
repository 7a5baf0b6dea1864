package demo

import (
	"context"
	"fmt"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const settingKeys = "/app/settings/"

// undoMistake deletes keys as a person can do by mistake, and puts them back while the cluster serves.
func (d *demo) undoMistake(ctx context.Context) error {
	settings := map[string]string{"currency": "EUR", "shipping": "free", "tax": "19"}
	for name, value := range settings {
		if _, err := d.client.Put(ctx, settingKeys+name, value); err != nil {
			return fmt.Errorf("write the settings of the application: %w", err)
		}
	}
	d.step("Most often, nothing is lost but a few keys: somebody deletes %s by mistake.", settingKeys)
	deleted, err := d.client.Delete(ctx, settingKeys, clientv3.WithPrefix())
	if err != nil {
		return fmt.Errorf("delete the settings of the application: %w", err)
	}
	if _, err := d.product.Backup(ctx); err != nil {
		return err
	}
	d.step("requorum log demo --prefix %s", settingKeys)
	if err := d.product.Log(ctx, settingKeys); err != nil {
		return err
	}
	good := deleted.Header.Revision - 1
	d.step("requorum restore-keys demo --prefix %s --at %d", settingKeys, good)
	if err := d.product.RestoreKeys(ctx, settingKeys, good); err != nil {
		return err
	}
	found, err := d.client.Get(ctx, settingKeys, clientv3.WithPrefix())
	if err != nil {
		return err
	}
	back := 0
	for _, kv := range found.Kvs {
		if settings[string(kv.Key[len(settingKeys):])] == string(kv.Value) {
			back++
		}
	}
	d.check("the deleted keys are back", back == len(settings), "%d of %d, while the application continues", back,
		len(settings))
	return nil
}
