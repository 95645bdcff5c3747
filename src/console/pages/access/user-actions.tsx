import type { DeletedUser } from '../../../../sdk/javascript/src/client.ts'
import { api } from '../../lib/api.ts'
import { cliCommand } from '../../lib/cli-command.ts'
import { confirmationOf, formatCount } from '../../lib/format.ts'
import { href, navigate } from '../../lib/router.ts'
import { identity } from '../../lib/session.ts'
import { Action } from '../../ui/action.tsx'
import { type Binding, TextField } from '../../ui/fields.tsx'
import { closeDialog } from '../../ui/overlays.tsx'
import { Notice } from '../../ui/status.tsx'
import { Code } from '../../ui/values.tsx'
import { MANAGE_ACCESS } from './rules.ts'

const PASSWORD_BYTES = 18

/** Returns why the user cannot create a password or an API key, or null. */
export function credentialDenial(): string | null {
  return identity.value.credential === 'api-key'
    ? 'An API key cannot create credentials. Sign in with a password or a JWT.'
    : null
}

/** A new password or API key, which the broker cannot return again. */
export function Secret({ label, text }: { readonly label: string; readonly text: string }) {
  return (
    <>
      <Notice tone="warning">Copy the {label} now. It cannot be shown again.</Notice>
      <Code label={label} text={text} />
    </>
  )
}

function randomPassword(): string {
  return Array.from(crypto.getRandomValues(new Uint8Array(PASSWORD_BYTES)), (byte) =>
    byte.toString(16).padStart(2, '0'),
  ).join('')
}

function PasswordField(props: Binding<string> & { readonly required?: boolean }) {
  return (
    <TextField
      label="Password"
      type="password"
      autocomplete="new-password"
      hint={!props.required && 'Leave empty to generate a strong password.'}
      {...props}
    />
  )
}

function passwordResult(password: string, values: { readonly password: string }) {
  return values.password === '' ? (
    <Secret label="password" text={password} />
  ) : (
    <p>The user can now sign in with the password that you entered.</p>
  )
}

/** The button that creates a user. `name` fills in the form. */
export function CreateUser({ name = '' }) {
  return (
    <Action
      label="Create user"
      description="Kafka clients use the password with SCRAM or PLAIN. It also works for HTTP and this console."
      permission={MANAGE_ACCESS}
      disabledReason={credentialDenial()}
      initial={{ name, password: '' }}
      fields={({ bind }) => (
        <>
          <TextField label="Name" required {...bind('name')} />
          <PasswordField {...bind('password')} />
        </>
      )}
      command={({ name }) => cliCommand('user create', [name])}
      submit={async (values) => {
        const password = values.password || randomPassword()
        await api.POST('/v1/users', { body: { name: values.name, password } })
        return password
      }}
      success="User created"
      result={passwordResult}
      onDone={({ name }) => navigate(['access', name])}
    />
  )
}

/** The button that replaces a password. */
export function ChangePassword({ user }: { readonly user: string }) {
  // Changing your own password ends your session before you could copy a generated one.
  const isSelf = user === identity.value.user
  return (
    <Action
      label="Change password"
      description={`Signs ${isSelf ? 'you' : user} out of the console and all clients. Revokes the user's API keys and delegation tokens, unless another user issued them.`}
      permission={MANAGE_ACCESS}
      disabledReason={credentialDenial()}
      initial={{ password: '', repeated: '' }}
      fields={({ bind }) => (
        <>
          <PasswordField required={isSelf} {...bind('password')} />
          {isSelf && (
            <TextField
              label="Repeat password"
              type="password"
              autocomplete="new-password"
              required
              {...bind('repeated')}
            />
          )}
        </>
      )}
      command={() => cliCommand('user passwd', [user])}
      submit={async (values) => {
        if (isSelf && values.password !== values.repeated) throw new Error('The passwords do not match.')
        const password = values.password || randomPassword()
        await api.PUT('/v1/users/{user}/password', { params: { path: { user } }, body: { password } })
        return password
      }}
      success="Password changed"
      result={passwordResult}
    />
  )
}

/** The button that deletes users, and then lists what remains of them. */
export function DeleteUsers({ names }: { readonly names: readonly string[] }) {
  return (
    <Action
      label={names.length === 1 ? 'Delete user' : 'Delete users'}
      variant="danger"
      description={`Deletes the passwords, API keys and delegation tokens of ${names.join(', ')}. Webhooks, schedules and other definitions that they own will pause.`}
      permission={MANAGE_ACCESS}
      disabledReason={names.includes(identity.value.user!) ? 'You cannot delete yourself.' : null}
      confirmText={confirmationOf(names, 'user')}
      command={() => cliCommand('user delete', names)}
      submit={(_, _header, sendEach) =>
        sendEach(names, (user) => api.DELETE('/v1/users/{user}', { params: { path: { user } } }))
      }
      success={`${formatCount(names.length, 'user')} deleted`}
      result={(deleted) => deleted.map(({ data }) => <Leftovers key={data.name} {...data} />)}
      onDone={() => navigate(['access'])}
    />
  )
}

function Leftovers({ name, roles, has_acls, has_quotas }: DeletedUser) {
  const links = Object.entries({
    ACLs: has_acls && href(['access', name]),
    roles: roles.length > 0 && href(['access', name]),
    quotas: has_quotas && href(['cluster'], { tab: 'quotas', filter: name }),
  }).filter(([, url]) => url)
  if (links.length === 0) return <p>Deleted {name}.</p>
  return (
    <Notice tone="warning" title={`Deleted ${name}`}>
      <p>
        A new user with this name would inherit its{' '}
        {new Intl.ListFormat('en').format(links.map(([noun]) => noun))}.
      </p>
      <div class="row">
        {links.map(([noun, url]) => (
          <a key={noun} href={url as string} onClick={closeDialog}>
            Review {noun}
          </a>
        ))}
      </div>
    </Notice>
  )
}
