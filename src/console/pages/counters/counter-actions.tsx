import type { CounterSettings } from '../../../../sdk/javascript/src/client.ts'
import { api } from '../../lib/api.ts'
import type { SendEach } from '../../lib/bulk.ts'
import { cliCommand } from '../../lib/cli-command.ts'
import { confirmationOf, formatCount } from '../../lib/format.ts'
import { navigate } from '../../lib/router.ts'
import { useQuery } from '../../lib/use-query.ts'
import { precondition } from '../../lib/versions.ts'
import { Action } from '../../ui/action.tsx'
import { CheckField, SelectField, TextField } from '../../ui/fields.tsx'

/** The kinds of counter update, by the name of their CLI command. */
const UPDATES = { add: 'Amount', uniq: 'Unique element', top: 'Top item', quantile: 'Measurement' }

interface SavedSettings {
  readonly namespace: string
  readonly settings: CounterSettings
  /** The ETag of the counter namespace's settings, or null if it has none. */
  readonly version: string | null
}

/** Loads the settings of a counter namespace. */
export function useSettings(namespace: string) {
  return useQuery<SavedSettings>([namespace], async (signal) => {
    const list = await api.GET('/v1/counters', { params: { query: { prefix: namespace, limit: 1 } }, signal })
    if (!list.data.namespaces.some(({ name, settings }) => name === namespace && settings))
      return { data: { namespace, settings: {}, version: null } }
    const { data, response } = await api.GET('/v1/counter-namespaces/{namespace}', {
      params: { path: { namespace } },
      signal,
    })
    return { data: { namespace, settings: data, version: response.headers.get('etag') } }
  })
}

/** The button that edits the settings of a counter namespace. */
export function EditSettings({ namespace, settings, version }: SavedSettings) {
  const { windows = false, zone = '', ttl = '' } = settings
  return (
    <Action
      label="Edit settings"
      title={`Settings of ${namespace}`}
      permission={['alter', 'counter', namespace]}
      initial={{ windows, zone, ttl }}
      fields={({ bind }) => (
        <>
          <CheckField
            label="Time windows"
            hint="Track recent totals for every counter in the namespace."
            {...bind('windows')}
          />
          <TextField
            label="Time zone"
            placeholder="UTC"
            hint="Defines when a day begins."
            {...bind('zone')}
          />
          <TextField
            label="Delete idle counters after"
            placeholder="never"
            hint="Such as 30d."
            {...bind('ttl')}
          />
        </>
      )}
      command={({ windows, zone, ttl }) =>
        cliCommand('counter configure', [namespace], {
          windows: windows ? 'on' : 'off',
          zone: zone || 'none',
          ttl: ttl || 'none',
        })
      }
      submit={({ windows, zone, ttl }, header) =>
        api.PUT('/v1/counter-namespaces/{namespace}', {
          params: { path: { namespace }, header: { ...header, ...precondition({ version }) } },
          body: {
            windows,
            zone: zone || undefined,
            ttl: ttl || undefined,
          },
        })
      }
      success="Settings saved"
    />
  )
}

/** The button that adds to a counter or to one of its sketches. It asks for the names that are not given. */
export function AddToCounter({ namespace = '', name = '' }) {
  return (
    <Action
      label="Add to counter"
      variant="primary"
      permission={namespace ? ['write', 'counter', namespace] : ['write', 'counter']}
      initial={{ namespace, name, kind: 'add' as keyof typeof UPDATES, value: '1' }}
      fields={({ bind, values: { kind } }) => (
        <>
          {!namespace && (
            <TextField
              label="Namespace"
              required
              hint="A group of counters, such as web."
              {...bind('namespace')}
            />
          )}
          {!name && (
            <TextField
              label="Name"
              required
              hint="The counter is created if it does not exist."
              {...bind('name')}
            />
          )}
          <div class="field-row">
            <SelectField label="Add" options={UPDATES} {...bind('kind')} />
            <TextField
              label="Value"
              required
              type={kind === 'quantile' ? 'number' : 'text'}
              {...bind('value')}
            />
          </div>
        </>
      )}
      command={({ namespace, name, kind, value }) =>
        cliCommand(`counter ${kind}`, [namespace, name], kind === 'add' ? { by: value } : { add: value })
      }
      submit={({ kind, value, ...path }, header): Promise<unknown> => {
        const params = { path, header }
        if (kind === 'uniq')
          return api.POST('/v1/counters/{namespace}/{name}/uniques', { params, body: [value] })
        if (kind === 'top') return api.POST('/v1/counters/{namespace}/{name}/top', { params, body: [value] })
        if (kind === 'quantile')
          return api.POST('/v1/counters/{namespace}/{name}/quantiles', { params, body: [Number(value)] })
        return api.POST('/v1/counters/{namespace}', { params, body: { name: path.name, by: value } })
      }}
      success="Counter updated"
      onDone={({ namespace, name }) => navigate(['counters', namespace, name])}
    />
  )
}

/** The buttons that reset and delete counters. */
export function ClearCounters({
  namespace,
  names,
}: {
  readonly namespace: string
  readonly names: readonly string[]
}) {
  const subject = names.length === 1 ? names[0]! : formatCount(names.length, 'counter')
  const shared = (kind: 'reset' | 'delete') => ({
    variant: 'danger' as const,
    permission: ['delete', 'counter', namespace] as const,
    confirmText: confirmationOf(names, 'counter'),
    command: () => cliCommand(`counter ${kind}`, [namespace, ...names]),
    submit: (_: object, _header: object, sendEach: SendEach) =>
      sendEach(names, async (name, header) => {
        const params = { path: { namespace, name }, header }
        if (kind === 'reset') await api.POST('/v1/counters/{namespace}/{name}/reset', { params })
        else await api.DELETE('/v1/counters/{namespace}/{name}', { params })
      }),
  })
  return (
    <>
      <Action
        {...shared('reset')}
        label="Reset"
        title={`Reset ${subject}`}
        description="Sets the value to 0, and clears unique elements, top items and quantiles."
        success={`Reset ${subject}`}
      />
      <Action
        {...shared('delete')}
        label="Delete"
        title={`Delete ${subject}`}
        success={`Deleted ${subject}`}
        onDone={() => navigate(['counters', namespace])}
      />
    </>
  )
}
