import type { AccessRule } from '../../../../sdk/javascript/src/client.ts'
import { api } from '../../lib/api.ts'
import { cliCommand } from '../../lib/cli-command.ts'
import { identity } from '../../lib/session.ts'
import { Action, type Form } from '../../ui/action.tsx'
import { Segmented, SelectField, TextField } from '../../ui/fields.tsx'
import { Collapsible } from '../../ui/layout.tsx'
import { TopicField } from '../topics/topic-field.tsx'
import { GrantFields, NameField, PATTERN_HINT } from './access-fields.tsx'
import { expandGrant, type Grant, grantOptions, MANAGE_ACCESS } from './rules.ts'

const PRESETS = { consume: 'Consume', produce: 'Produce', both: 'Both', custom: 'Custom' }
const TOPIC_OPERATIONS = { consume: ['read'], produce: ['write'], both: ['read', 'write'] } as const

const DEFAULTS = {
  kind: 'User' as 'User' | 'Role',
  name: '',
  preset: 'consume' as keyof typeof PRESETS,
  topic: '',
  group: '',
  transactionalId: '',
  host: '',
  permission: 'allow' as AccessRule['permission'],
}
type Values = typeof DEFAULTS & { readonly custom: Grant }

function grantsOf({ preset, topic, group, transactionalId, custom }: Values): Grant[] {
  if (preset === 'custom') return [custom]
  const grants: Grant[] = [
    { resources: [{ type: 'topic', name: topic }], operations: TOPIC_OPERATIONS[preset] },
  ]
  if (preset !== 'produce') grants.push({ resources: [{ type: 'group', name: group }], operations: ['read'] })
  if (preset !== 'consume' && transactionalId !== '')
    grants.push({ resources: [{ type: 'transactional-id', name: transactionalId }], operations: ['write'] })
  return grants
}

function commandOf(values: Values): string {
  const { kind, name, permission, host } = values
  if (name === '') throw new Error('The principal is missing.')
  return grantsOf(values)
    .map((grant) => cliCommand('acl add', [`${kind}:${name}`], { ...grantOptions(grant, permission), host }))
    .join('\n')
}

function addRules(values: Values) {
  const subject = {
    principal: `${values.kind}:${values.name}`,
    permission: values.permission,
    host: values.host || '*',
  }
  const rules = grantsOf(values)
    .flatMap(expandGrant)
    .map((each) => ({ ...each, ...subject }))
  return api.POST('/v1/access/rules', { body: { rules } })
}

/** The button that adds ACLs. The props fill in the form. Renders nothing if ACLs are not enforced. */
export function GrantAccess(initial: Partial<Values>) {
  if (!identity.value.authorization) return null
  const custom: Grant = { resources: [{ type: 'topic', name: initial.topic ?? '' }], operations: [] }
  return (
    <Action
      label="Grant access"
      submitLabel="Save access"
      variant="primary"
      description="The change applies immediately, also to connected clients."
      permission={MANAGE_ACCESS}
      initial={{ ...DEFAULTS, custom, ...initial }}
      fields={Fields}
      command={commandOf}
      submit={addRules}
      success="ACLs added"
    />
  )
}

function Fields({ values: { kind, preset }, bind, set }: Form<Values>) {
  return (
    <>
      <div class="field-row">
        <SelectField label="Grant to" options={{ User: 'A user', Role: 'A role' }} {...bind('kind')} />
        <NameField kind={kind} required {...bind('name')} />
      </div>
      <div>
        <Segmented
          label="Kind of access"
          options={PRESETS}
          value={preset}
          onChange={(preset) => set({ preset, permission: 'allow' })}
        />
      </div>
      {preset === 'custom' ? (
        <>
          <GrantFields {...bind('custom')} />
          <SelectField
            label="Effect"
            options={{ allow: 'Allow', deny: 'Deny' }}
            hint="Deny overrides allow."
            {...bind('permission')}
          />
        </>
      ) : (
        <TopicField label="Topic" required hint={PATTERN_HINT} warnsIfUnknown {...bind('topic')} />
      )}
      {(preset === 'consume' || preset === 'both') && (
        <TextField
          label="Consumer group"
          required
          hint="The group.id of the consumer, which needs its own ACL. Enter * to allow any group."
          {...bind('group')}
        />
      )}
      <Collapsible summary="More options">
        {(preset === 'produce' || preset === 'both') && (
          <TextField
            label="Transactional ID"
            hint="Only for a producer that uses transactions."
            {...bind('transactionalId')}
          />
        )}
        <TextField
          label="Client IP address"
          hint="One address, not a range. Default: any."
          {...bind('host')}
        />
      </Collapsible>
    </>
  )
}
