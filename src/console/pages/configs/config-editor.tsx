import type { Config, ConfigChanges, ConfigsChanged } from '../../../../sdk/javascript/src/client.ts'
import { toBaseUnit } from '../../../base/units.ts'
import { api } from '../../lib/api.ts'
import { cliCommand } from '../../lib/cli-command.ts'
import type { Permission } from '../../lib/permissions.ts'
import { parameter } from '../../lib/router.ts'
import { useGet } from '../../lib/use-query.ts'
import { requireUnchanged } from '../../lib/versions.ts'
import { Action } from '../../ui/action.tsx'
import { ConfirmDeletion, requireConfirmed } from '../../ui/confirm-deletion.tsx'
import { CheckField, SelectField, TextField } from '../../ui/fields.tsx'
import { Properties } from '../../ui/layout.tsx'
import { Requires } from '../../ui/requires.tsx'
import { Badge, Notice } from '../../ui/status.tsx'
import { EmptyList, Filter, LoadedTable } from '../../ui/table.tsx'
import { explainValue, unitHint } from './config-units.ts'

interface Resource {
  readonly type: 'topic' | 'broker' | 'group'
  /** The topic name, broker ID or group ID. */
  readonly name: string
  /** The name in API paths. Default: `name`. */
  readonly pathName?: string
  /** Matches the configs that affect the resource. Others are listed only if they are set. Default: all. */
  readonly relevant?: RegExp
}

interface ConfigProps extends Resource {
  readonly config: Config
}

/** Lists the configs of a topic, broker or group, changed ones first, with buttons to edit and reset them. */
export function ConfigEditor(resource: Resource) {
  return (
    <Requires permission={permissionFor(resource, 'describe-configs')}>
      <ConfigTable {...resource} />
    </Requires>
  )
}

function rank(config: Config): number {
  return config.overridden ? 0 : config.source !== 'default' ? 1 : config.read_only ? 3 : 2
}

function ConfigTable(resource: Resource) {
  const path = { type: resource.type, name: resource.pathName ?? resource.name }
  const query = useGet('/v1/configs/{type}/{name}', { path }, { refreshMs: 10_000 })
  const filter = parameter('filter').toLowerCase()
  const isListed = ({ name, overridden }: Config) =>
    name.includes(filter) && (overridden || resource.relevant?.test(name) !== false)
  return (
    <>
      <Filter label="Filter configs by name" />
      <LoadedTable
        label="Configs"
        query={query}
        rows={({ configs }) => configs.filter(isListed).sort((a, b) => rank(a) - rank(b))}
        rowKey={({ name }) => name}
        empty={<EmptyList title="No configs are set" />}
        details={(config) => (
          <Properties
            of={{
              Description: config.documentation,
              Type: config.type,
              Value: config.value,
              Default: config.overridden && <Value config={config} value={config.default} />,
            }}
          />
        )}
        columns={[
          {
            header: 'Name',
            cell: ({ name, overridden }) => (overridden ? <strong>{name}</strong> : name),
          },
          { header: 'Value', kind: 'fill', cell: (config) => <Value config={config} value={config.value} /> },
          {
            header: 'Description',
            kind: 'fill',
            cell: (config) => <span class="muted">{config.documentation}</span>,
          },
          {
            header: 'Source',
            cell: ({ source }) =>
              source === 'default' ? <span class="muted">default</span> : <Badge tone="info">{source}</Badge>,
          },
        ]}
        rowActions={(config) => (
          <>
            {(config.overridden || isClusterWide(resource, config)) && (
              <ResetConfig {...resource} config={config} />
            )}
            <EditConfig {...resource} config={config} />
          </>
        )}
      />
    </>
  )
}

function Value({ config, value }: { readonly config: Config; readonly value: string | null }) {
  if (!value) return <span class="muted">{config.sensitive ? 'hidden' : 'not set'}</span>
  const explained = explainValue(config.name, value)
  return explained === null ? (
    <span>{value}</span>
  ) : (
    <span>
      {explained} <span class="muted">({value})</span>
    </span>
  )
}

function isClusterWide({ type }: Resource, { source }: Config): boolean {
  return type === 'broker' && source === 'all brokers'
}

function permissionFor({ type, name }: Resource, operation: Permission[0] = 'alter-configs'): Permission {
  return type === 'broker' ? [operation, 'cluster'] : [operation, type, name]
}

/** The values of a config form. `confirmed` identifies the change whose deletion the user has accepted. */
interface ChangeValues {
  readonly isForAll: boolean
  readonly confirmed: string
}

/** Applies a change. If it deletes records, the first submission only shows how many, and asks for a confirmation. */
async function change(
  { type, name, pathName = name }: Resource,
  config: Config,
  values: ChangeValues,
  body: ConfigChanges,
) {
  const read = await api.GET('/v1/configs/{type}/{name}', { params: { path: { type, name: pathName } } })
  const stored = read.data.configs.find((each) => each.name === config.name)
  requireUnchanged(stored?.value, config.value, body.set?.[config.name] ?? config.default)
  const params = { path: { type, name: values.isForAll ? 'all' : pathName } }
  await requireConfirmed(values.confirmed, [params, body], async () => {
    const { data } = await api.POST('/v1/configs/{type}/{name}', { params, body: { ...body, dry_run: true } })
    return data.deletion?.description ?? null
  })
  return api.POST('/v1/configs/{type}/{name}', { params, body })
}

/** Names the brokers for which a cluster-wide change has no effect. */
function overrideNotices({ data: { warnings } }: { readonly data: ConfigsChanged }) {
  return warnings?.map((warning) => (
    <Notice key={warning} tone="warning">
      {warning}
    </Notice>
  ))
}

function EditConfig({ config, ...resource }: ConfigProps) {
  const { name, sensitive } = config
  return (
    <Action
      label="Edit"
      submitLabel="Save"
      title={`Edit ${name}`}
      description={config.documentation}
      permission={permissionFor(resource)}
      disabledReason={
        config.read_only ? 'Set this option in the configuration file, and restart the broker.' : null
      }
      initial={{ value: config.value ?? '', isForAll: isClusterWide(resource, config), confirmed: '' }}
      fields={({ bind }) => (
        <>
          {config.type === 'boolean' ? (
            <SelectField label="Value" options={['true', 'false']} {...bind('value')} />
          ) : (
            <TextField
              label="Value"
              {...(sensitive && { type: 'password', autocomplete: 'new-password', required: true })}
              hint={unitHint(name)}
              {...bind('value')}
            />
          )}
          {resource.type === 'broker' && !config.overridden && (
            <CheckField label="Apply to all brokers" {...bind('isForAll')} />
          )}
          <ConfirmDeletion {...bind('confirmed')} />
        </>
      )}
      command={({ value, isForAll }) =>
        cliCommand('config set', [
          resource.type,
          isForAll ? 'all' : resource.name,
          `${name}=${sensitive ? 'SECRET' : toBaseUnit(name, value)}`,
        ])
      }
      submit={(values) =>
        change(resource, config, values, { set: { [name]: toBaseUnit(name, values.value) } })
      }
      success="Config saved"
      result={overrideNotices}
    />
  )
}

function ResetConfig({ config, ...resource }: ConfigProps) {
  const isForAll = isClusterWide(resource, config)
  return (
    <Action
      label="Reset"
      title={`Reset ${config.name}`}
      description={
        isForAll ? (
          'Removes the cluster-wide value from all brokers.'
        ) : (
          <>
            Restores the default: <Value config={config} value={config.default} />
          </>
        )
      }
      permission={permissionFor(resource)}
      command={() =>
        cliCommand('config unset', [resource.type, isForAll ? 'all' : resource.name, config.name])
      }
      initial={{ isForAll, confirmed: '' }}
      fields={({ bind }) => <ConfirmDeletion {...bind('confirmed')} />}
      submit={(values) => change(resource, config, values, { unset: [config.name] })}
      success="Config reset"
      result={overrideNotices}
    />
  )
}
