import type { ApiKey, CreatedApiKey } from '../../../../sdk/javascript/src/client.ts'
import { parseDuration } from '../../../base/units.ts'
import { api, apiWithLogin } from '../../lib/api.ts'
import { requireNoneCreated } from '../../lib/bulk.ts'
import { cliCommand } from '../../lib/cli-command.ts'
import { formatCount } from '../../lib/format.ts'
import { useAllowed } from '../../lib/permissions.ts'
import { href, parameter } from '../../lib/router.ts'
import { identity } from '../../lib/session.ts'
import { useGet } from '../../lib/use-query.ts'
import { Action } from '../../ui/action.tsx'
import { CheckField, TextField } from '../../ui/fields.tsx'
import { EmptyList, LoadedTable } from '../../ui/table.tsx'
import { Time } from '../../ui/values.tsx'
import { GrantFields, NameField } from './access-fields.tsx'
import { describePattern, expandGrant, type Grant, grantOptions, MANAGE_ACCESS } from './rules.ts'
import { credentialDenial, Secret } from './user-actions.tsx'

const DEFAULT_SCOPE: Grant = { resources: [{ type: 'topic', name: '' }], operations: ['read'] }

/** The button that creates an API key and shows its secret. */
export function CreateApiKey({ owner }: { readonly owner?: string }) {
  const { user, authentication, session, credential } = identity.value
  // A key that is created with the session cookie would expire with the session.
  const needsPassword = session && credential === 'password'
  const canChooseOwner = useAllowed(MANAGE_ACCESS)
  return (
    <Action
      label="Create API key"
      description="A key lets an HTTP, gRPC or Redis client act as a user. Kafka clients cannot use it."
      permission={(owner ?? user) === user ? null : MANAGE_ACCESS}
      disabledReason={credentialDenial()}
      initial={{
        owner: owner ?? (authentication ? user! : ''),
        description: '',
        expires: '90d',
        password: '',
        isScoped: false,
        scope: DEFAULT_SCOPE,
      }}
      fields={({ values, bind }) => (
        <>
          <TextField label="Description" placeholder="What the key is for" {...bind('description')} />
          <div class="field-row">
            {canChooseOwner && <NameField kind="User" required {...bind('owner')} />}
            <TextField label="Expires after" hint="Such as 12h or 90d. Empty: never." {...bind('expires')} />
          </div>
          <CheckField
            label="Restrict the scope"
            hint="A key never has more permissions than its user."
            {...bind('isScoped')}
          />
          {values.isScoped && <GrantFields {...bind('scope')} />}
          {needsPassword && (
            <TextField
              label="Your password"
              type="password"
              autocomplete="current-password"
              required
              hint="Required because the key can outlive your session."
              {...bind('password')}
            />
          )}
        </>
      )}
      command={({ isScoped, scope, password: _secret, ...options }) =>
        cliCommand('apikey create', [], { ...options, ...(isScoped && grantOptions(scope)) })
      }
      submit={async ({ isScoped, scope, expires, password, ...body }, header) => {
        const { keys } = (await api.GET('/v1/api-keys')).data
        const alike = keys.filter((key) => key.owner === body.owner && key.description === body.description)
        await requireNoneCreated(header, 'API key', alike)
        return (needsPassword ? apiWithLogin({ username: user!, password }) : api).POST('/v1/api-keys', {
          body: {
            ...body,
            ...(expires && { expires_in_ms: parseDuration(expires) }),
            ...(isScoped && { scope: expandGrant(scope) }),
          },
        })
      }}
      success="API key created"
      result={({ data }) => <NewKey created={data} />}
    />
  )
}

function NewKey({ created: { key, expires_at } }: { readonly created: CreatedApiKey }) {
  return (
    <>
      <Secret label="API key" text={key} />
      <p>
        Send it as <code>Authorization: Bearer KEY</code>, or as the Redis password.
      </p>
      <p>Expires: {expires_at ? <Time value={expires_at} /> : 'never'}</p>
    </>
  )
}

function RevokeKeys({ keys }: { readonly keys: readonly ApiKey[] }) {
  const { user, credential } = identity.value
  const ids = keys.map(({ id }) => id)
  return (
    <Action
      label="Revoke"
      title={`Revoke ${formatCount(keys.length, 'API key')}`}
      variant="danger"
      description={`Clients that use ${keys.map(({ id, description }) => description || id).join(', ')} lose access immediately.`}
      permission={
        credential !== 'api-key' && keys.every(({ owner }) => owner === user) ? null : MANAGE_ACCESS
      }
      confirmText="revoke"
      command={() => cliCommand('apikey delete', ids)}
      submit={(_, _header, sendEach) =>
        sendEach(ids, (id) => api.DELETE('/v1/api-keys/{id}', { params: { path: { id } } }))
      }
      success={`${formatCount(keys.length, 'API key')} revoked`}
    />
  )
}

/** The API keys of one owner, or all that the user may see. */
export function ApiKeyList({ owner }: { readonly owner?: string }) {
  // The response has no paging, so it is not polled.
  const query = useGet('/v1/api-keys', {}, { refreshMs: null })
  const text = parameter('filter').toLowerCase()
  const matches = (key: ApiKey) =>
    key.owner === (owner ?? key.owner) &&
    `${key.id} ${key.owner} ${key.description}`.toLowerCase().includes(text)
  return (
    <LoadedTable
      label="API keys"
      query={query}
      rows={({ keys }) => keys.filter(matches)}
      rowKey={({ id }) => id}
      bulkActions={(selected) => <RevokeKeys keys={selected} />}
      empty={
        <EmptyList title="No API keys">
          <p>Give a program a key instead of a password. A key can expire and have fewer permissions.</p>
        </EmptyList>
      }
      columns={[
        { header: 'ID', cell: ({ id }) => <span class="mono">{id}</span> },
        owner === undefined && {
          header: 'User',
          cell: (key) => <a href={href(['access', key.owner])}>{key.owner}</a>,
        },
        { header: 'Description', kind: 'wrap', cell: ({ description }) => description || null },
        {
          header: 'Scope',
          kind: 'wrap',
          cell: ({ scope }) =>
            scope?.map((each) => `${each.operation} on ${describePattern(each)}`).join(', ') ??
            'same as the user',
        },
        { header: 'Created', cell: ({ created_at }) => <Time value={created_at} /> },
        {
          header: 'Expires',
          cell: ({ expires_at }) => (expires_at ? <Time value={expires_at} isRelative /> : 'never'),
        },
      ]}
      rowActions={(key) => <RevokeKeys keys={[key]} />}
    />
  )
}
