package client

import (
	"context"
	"fmt"
	"net/http"
	"net/url"

	"stadion/marathonapi/types"
)

// Secrets lists the stored secrets that the user may view.
func (c *Client) Secrets(ctx context.Context) (list types.SecretList, err error) {
	err = c.Get(ctx, types.SecretsPath, &list)
	return list, err
}

// SetSecret creates or replaces the secret with a path such as shop/db.
func (c *Client) SetSecret(ctx context.Context, path string, value []byte) (secret types.Secret, err error) {
	err = c.Do(ctx, http.MethodPut, secretURL(path), value, &secret)
	return secret, err
}

// DeleteSecret deletes a secret and returns its description. Without force, it fails if a definition uses the secret.
func (c *Client) DeleteSecret(ctx context.Context, path string, force bool) (secret types.Secret, err error) {
	err = c.Do(ctx, http.MethodDelete, fmt.Sprintf("%s?force=%t", secretURL(path), force), nil, &secret)
	return secret, err
}

// SecretKeys returns the progress of a rotation of the key for secrets.
func (c *Client) SecretKeys(ctx context.Context) (keys types.SecretKeys, err error) {
	err = c.Get(ctx, types.SecretKeysPath, &keys)
	return keys, err
}

// RotateSecretKey starts a rotation. It has finished when SecretKeys reports the returned Count and no outdated secret.
func (c *Client) RotateSecretKey(ctx context.Context) (keys types.SecretKeys, err error) {
	err = c.Do(ctx, http.MethodPost, types.SecretKeysPath, nil, &keys)
	return keys, err
}

func secretURL(path string) string {
	return types.SecretsPath + "/" + (&url.URL{Path: path}).EscapedPath()
}
