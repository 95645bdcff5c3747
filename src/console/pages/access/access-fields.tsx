import { api } from '../../lib/api.ts'
import { useAllowed } from '../../lib/permissions.ts'
import { useSuggestions } from '../../lib/use-query.ts'
import { type Binding, CheckField, SelectField, TextField } from '../../ui/fields.tsx'
import { TopicField } from '../topics/topic-field.tsx'
import {
  type Grant,
  OPERATIONS,
  type Operation,
  RESOURCE_TYPES,
  type Resource,
  VIEW_ACCESS,
} from './rules.ts'

const NAME_LENGTH_MAX = 1_000
const NAME_LABELS: Readonly<Record<string, string>> = {
  limit: 'Rate limit domain',
  counter: 'Counter namespace',
}
export const PATTERN_HINT = 'End with * to match a prefix. Enter only * to match all.'

/** Returns the first user names that contain `text`. */
export async function findUsers(text: string, signal: AbortSignal): Promise<string[]> {
  const query = { search: text.slice(0, NAME_LENGTH_MAX), limit: 20 }
  const { data } = await api.GET('/v1/users', { params: { query }, signal })
  return data.users.map(({ name }) => name)
}

async function findRoles(prefix: string, signal: AbortSignal): Promise<string[]> {
  const { data } = await api.GET('/v1/access/roles', { params: { query: { prefix, limit: 20 } }, signal })
  return data.roles.map(({ name }) => name)
}

/** A text field that suggests users or roles. If it is required, it points out an unknown name. */
export function NameField({
  kind,
  ...props
}: Binding<string> & { readonly kind: 'User' | 'Role'; readonly required?: boolean }) {
  const data = useSuggestions(
    useAllowed(VIEW_ACCESS) ? kind : null,
    props.value,
    kind === 'User' ? findUsers : findRoles,
  )
  const isUnknown = props.required && !['', '*'].includes(props.value) && data?.length === 0
  const warning =
    kind === 'User' ? 'No user with this name has a password yet.' : 'This role does not exist yet.'
  return <TextField {...props} label={kind} suggestions={data ?? []} hint={isUnknown && warning} />
}

/** The form fields for the type and name of one ACL resource. */
export function ResourceFields({ value: { type, name }, onChange }: Binding<Resource>) {
  const Field = type === 'topic' ? TopicField : TextField
  return (
    <>
      <SelectField
        label="Resource type"
        options={RESOURCE_TYPES}
        value={type}
        onChange={(type) => onChange({ type, name })}
      />
      {type !== 'cluster' && (
        <Field
          label={NAME_LABELS[type] ?? 'Resource name'}
          required
          value={name}
          onChange={(name) => onChange({ type, name })}
        />
      )}
    </>
  )
}

function operationsOf(resources: readonly Resource[]): Operation[] {
  return [...new Set(resources.flatMap(({ type }) => OPERATIONS[type])), 'all']
}

/** Selects resources and operations, for ACLs or for the scope of an API key. */
export function GrantFields({ value: { resources, operations }, onChange }: Binding<Grant>) {
  const change = (resources: readonly Resource[], selected = operations) =>
    onChange({ resources, operations: operationsOf(resources).filter((each) => selected.includes(each)) })
  return (
    <>
      {resources.map((resource, index) => (
        <div key={index} class="field-row">
          <ResourceFields value={resource} onChange={(changed) => change(resources.with(index, changed))} />
        </div>
      ))}
      <div class="row">
        <button type="button" onClick={() => change([...resources, { type: 'topic', name: '' }])}>
          Add resource
        </button>
        {resources.length > 1 && (
          <button type="button" onClick={() => change(resources.slice(0, -1))}>
            Remove last resource
          </button>
        )}
        <span class="muted small">{PATTERN_HINT}</span>
      </div>
      <fieldset class="field-row" aria-label="Operations">
        {operationsOf(resources).map((operation) => (
          <CheckField
            key={operation}
            label={operation}
            value={operations.includes(operation)}
            onChange={(isChecked) =>
              change(
                resources,
                isChecked ? [...operations, operation] : operations.filter((each) => each !== operation),
              )
            }
          />
        ))}
      </fieldset>
    </>
  )
}
