import type { ClientQuota } from '../../../../sdk/javascript/src/client.ts'
import { exactSize, parseSize } from '../../../base/units.ts'
import { api } from '../../lib/api.ts'
import { cliCommand } from '../../lib/cli-command.ts'
import { confirmationOf, formatBytes, formatNumber } from '../../lib/format.ts'
import { useGet } from '../../lib/use-query.ts'
import { requireUnchanged } from '../../lib/versions.ts'
import { Action, type Form } from '../../ui/action.tsx'
import { SelectField, TextField } from '../../ui/fields.tsx'
import { Collapsible } from '../../ui/layout.tsx'
import { EmptyList, Filter, listParameters, PagedTable } from '../../ui/table.tsx'

type Quota = ClientQuota
type Entity = Quota['entity']
type Key = keyof Quota['values']
type Values = Record<'scope' | keyof Entity | Key, string>

const TYPES = { user: 'User', client_id: 'Client ID', ip: 'IP address' }
const SCOPES: Record<string, string> = { ...TYPES, 'user,client_id': 'User and client ID' }
const QUOTAS: Record<Key, readonly [label: string, unit: string]> = {
  producer_byte_rate: ['Produce per broker', 'bytes/s'],
  consumer_byte_rate: ['Consume per broker', 'bytes/s'],
  cluster_producer_byte_rate: ['Produce cluster-wide', 'bytes/s'],
  cluster_consumer_byte_rate: ['Consume cluster-wide', 'bytes/s'],
  request_percentage: ['Request time', '%'],
  controller_mutation_rate: ['Partition changes', 'per second'],
  connection_creation_rate: ['New connections', 'per second'],
}
const PERMISSION = ['alter-configs', 'cluster'] as const

const keysOf = Object.keys as <Fields extends object>(fields: Fields) => (keyof Fields)[]
const isBytes = (key: Key) => key.endsWith('byte_rate')
const typesIn = (scope: string) => scope.split(',') as (keyof Entity)[]
const keysIn = (scope: string) =>
  keysOf(QUOTAS).filter((key) => (key === 'connection_creation_rate') === (scope === 'ip'))
const nameOf = (entity: Entity) =>
  keysOf(entity)
    .map((type) => `${TYPES[type]} ${entity[type] || '(default)'}`)
    .join(', ')

/** The client quotas of users, client IDs and IP addresses. */
export function Quotas() {
  const { filter: search, ...page } = listParameters()
  const query = useGet('/v1/quotas', { query: { search, ...page } })
  return (
    <>
      <div class="toolbar">
        <Filter label="Filter by name" />
        <SetQuota label="Add quota" entity={{ client_id: '' }} />
      </div>
      <PagedTable
        label="Quotas"
        query={query}
        rows={({ quotas }) => quotas}
        rowKey={({ entity }) => JSON.stringify(entity)}
        empty={
          <EmptyList title="No quotas">
            <p>
              A quota throttles a user, client ID or IP address, so that one client cannot overload the
              cluster.
            </p>
          </EmptyList>
        }
        columns={[
          { header: 'Applies to', cell: ({ entity }) => nameOf(entity) },
          {
            header: 'Limits',
            kind: 'wrap',
            cell: ({ values }) =>
              keysOf(values).map((key) => (
                <div key={key}>
                  <span class="muted">{QUOTAS[key][0]}:</span> {formatQuota(key, values[key]!)}
                </div>
              )),
          },
        ]}
        rowActions={(quota) => (
          <>
            <SetQuota label="Edit quota" {...quota} />
            <DeleteQuota {...quota} />
          </>
        )}
      />
    </>
  )
}

function formatQuota(key: Key, value: number): string {
  return isBytes(key) ? `${formatBytes(value)}/s` : `${formatNumber(value)} ${QUOTAS[key][1]}`
}

function commandOf({ entity, values }: Quota): string {
  const types = Object.entries(entity).map(([type, name]) => [type.replace('_', '-'), name] as const)
  return cliCommand(
    'quota set',
    keysOf(values).map((key) => `${key}=${values[key] ?? 'none'}`),
    {
      name: types.filter(([, name]) => name).map((pair) => pair.join('=')),
      default: types.filter(([, name]) => !name).map(([type]) => type),
    },
  )
}

/** The button that adds a quota, or edits the one with these `values`. It sends only the changed limits. */
export function SetQuota({
  label,
  entity,
  values,
}: {
  readonly label: string
  readonly entity: Entity
  readonly values?: Quota['values']
}) {
  const texts = keysOf(QUOTAS).map((key) => [
    key,
    values?.[key] ? (isBytes(key) ? exactSize : String)(values[key]) : '',
  ])
  const initial: Values = {
    scope: keysOf(entity).join(),
    user: '',
    client_id: '',
    ip: '',
    ...entity,
    ...Object.fromEntries(texts),
  }
  function changeOf(form: Values): Quota {
    const changed = keysIn(form.scope).filter((key) => form[key] !== initial[key])
    if (changed.length === 0) throw new Error('Set or change at least one limit.')
    const parse = (key: Key) => (isBytes(key) ? parseSize : Number)(form[key])
    return {
      entity: Object.fromEntries(typesIn(form.scope).map((type) => [type, form[type]])),
      values: Object.fromEntries(changed.map((key) => [key, form[key] === '' ? null : parse(key)])),
    }
  }
  return (
    <Action
      label={label}
      description="Brokers throttle a client that exceeds a limit. Leave a limit empty if you do not need it."
      permission={PERMISSION}
      initial={initial}
      fields={(form) => <QuotaFields {...form} isEdit={values !== undefined} />}
      command={(form) => commandOf(changeOf(form))}
      submit={(form) => saveQuota(changeOf(form), values)}
      success="Quota saved"
    />
  )
}

/** Saves the limits in `body`, unless one of them differs from what the form has shown. */
async function saveQuota(body: Quota, shown: Quota['values'] | undefined) {
  const search = JSON.stringify(Object.values(body.entity).find(Boolean) ?? null)
  const { data } = await api.GET('/v1/quotas', { params: { query: { search, limit: 1000 } } })
  const stored = data.quotas.find(({ entity }) =>
    keysOf(TYPES).every((type) => entity[type] === body.entity[type]),
  )
  for (const key of keysOf(body.values)) {
    const value = stored?.values[key] ?? null
    if (!shown && value !== null && value !== body.values[key])
      throw new Error(`"${QUOTAS[key][0]}" is already set. Change it with Edit quota.`)
    requireUnchanged(value, shown?.[key] ?? null, body.values[key])
  }
  return api.POST('/v1/quotas', { body })
}

function QuotaFields({ values: { scope }, bind, isEdit }: Form<Values> & { readonly isEdit: boolean }) {
  const limits = keysIn(scope).map((key) => (
    <TextField
      key={key}
      label={`${QUOTAS[key][0]} (${QUOTAS[key][1]})`}
      {...(isBytes(key) ? { placeholder: '10MiB' } : { type: 'number' })}
      {...bind(key)}
    />
  ))
  return (
    <>
      <div class="field-row">
        <SelectField label="Applies to" options={SCOPES} disabled={isEdit} {...bind('scope')} />
        {typesIn(scope).map((type) => (
          <TextField
            key={type}
            label={TYPES[type]}
            hint="Leave it empty to set the default."
            disabled={isEdit}
            {...bind(type)}
          />
        ))}
      </div>
      <div class="field-row">{limits.slice(0, 2)}</div>
      {limits.length > 2 && (
        <Collapsible summary="More limits">
          <div class="field-row">{limits.slice(2, 4)}</div>
          <div class="field-row">{limits.slice(4)}</div>
        </Collapsible>
      )}
    </>
  )
}

function DeleteQuota({ entity, values }: Quota) {
  // The console's query strings omit an empty `user`, which here means the default user.
  const body = { entity, values: Object.fromEntries(keysOf(values).map((key) => [key, null])) }
  return (
    <Action
      label="Delete"
      title={`Delete the quota of ${nameOf(entity)}`}
      variant="danger"
      permission={PERMISSION}
      confirmText={confirmationOf([Object.values(entity).find(Boolean) ?? 'default'], 'quota')}
      command={() => commandOf(body)}
      submit={() => saveQuota(body, values)}
      success="Quota deleted"
    />
  )
}
