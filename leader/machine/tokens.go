package machine

import "stadion/core/state"

// ChangeTokens adds, revokes or updates an API token or a session. It has no result.
type ChangeTokens struct{ Change state.TokenChange }

func (ChangeTokens) command() {}

// changeTokens applies a change to the token table. When the store is running out of space, it rejects new API tokens.
// It still accepts all other changes, because an operator must be able to log in and to revoke tokens.
func (m *Machine) changeTokens(c ChangeTokens) error {
	if add, ok := c.Change.(state.AddToken); ok && !add.Token.IsSession {
		if err := m.budget.CheckStoreSpace(m.scope, 0); err != nil {
			return err
		}
	}

	return c.Change.Apply(m.state)
}
