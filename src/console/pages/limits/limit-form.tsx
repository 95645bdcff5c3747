import type { Limit, LimitDefinition } from '../../../../sdk/javascript/src/client.ts'
import { api } from '../../lib/api.ts'
import { cliCommand } from '../../lib/cli-command.ts'
import { navigate } from '../../lib/router.ts'
import { precondition, type Saved } from '../../lib/versions.ts'
import { Action, type Form } from '../../ui/action.tsx'
import { CheckField, SelectField, TextField } from '../../ui/fields.tsx'
import { Collapsible } from '../../ui/layout.tsx'

export const DEFAULT_DOMAIN = 'default'

type Algorithm = NonNullable<Limit['algorithm']>
type Values = ReturnType<typeof valuesOf>

const SPACED = { hint: 'Spaces requests evenly over the window.', uses: ['window', 'burst'] }
const SLIDING = { hint: 'Estimates the usage in a moving window.', uses: ['window', 'parts', 'rounding'] }

/** The rate limiting algorithms. `uses` lists the fields that only some algorithms accept. */
export const ALGORITHMS: Readonly<
  Record<Algorithm, { label: string; hint: string; uses: readonly string[] }>
> = {
  token_bucket: {
    label: 'Token bucket',
    hint: 'Allows a burst, then refills steadily.',
    uses: ['window', 'burst'],
  },
  fixed_window: {
    label: 'Fixed window',
    hint: 'Resets when the window ends. The window can also be day, week, month or year.',
    uses: ['window', 'zone'],
  },
  sliding_window: { label: 'Sliding window', ...SLIDING },
  sliding_counter: { label: 'Sliding counter', ...SLIDING },
  sliding_log: {
    label: 'Sliding log',
    hint: 'Counts a moving window exactly, with more memory.',
    uses: ['window'],
  },
  leaky_bucket: { label: 'Leaky bucket', ...SPACED },
  gcra: { label: 'GCRA', ...SPACED },
  concurrency: { label: 'Concurrency', hint: 'Limits the requests in progress.', uses: ['lease'] },
}
const ALGORITHM_LABELS = Object.fromEntries(
  Object.entries(ALGORITHMS).map(([name, { label }]) => [name, label]),
) as Record<Algorithm, string>

/** Formats an object as one `name=value` line per field. */
export function formatPairs(pairs: object = {}): string {
  return Object.entries(pairs)
    .map((pair) => pair.join('='))
    .join('\n')
}

function linesOf(text: string): string[] {
  return text.split('\n').filter((line) => line.trim() !== '')
}

function parsePairs<Value>(text: string, convert: (text: string) => Value): Record<string, Value> {
  return Object.fromEntries(
    linesOf(text).map((line) => {
      const [name, value] = line.split(/=(.*)/)
      if (value === undefined) throw new Error(`"${line}" must have the form name=value.`)
      return [name, convert(value)]
    }),
  )
}

function valuesOf(domain: string, limit: Limit = { name: '', limit: 5 }) {
  return {
    domain,
    name: limit.name,
    algorithm: limit.algorithm ?? 'token_bucket',
    limit: String(limit.limit),
    window: limit.window ?? '1m',
    lease: limit.lease ?? '30s',
    burst: String(limit.burst ?? ''),
    zone: limit.zone ?? '',
    parts: String(limit.parts ?? ''),
    rounding: String(limit.rounding ?? ''),
    keys: String(limit.keys ?? ''),
    match: formatPairs(limit.match),
    shares: formatPairs(limit.shares),
    replaces: limit.replaces?.join('\n') ?? '',
    shadow: limit.shadow ?? false,
    events: limit.events ?? '',
    on_error: limit.on_error === 'deny' ? 'deny' : '',
    mode: limit.mode === 'strict' ? '' : String(limit.mode ?? ''),
    sync: limit.sync ?? '',
  }
}

/** Returns whether a field applies to the selected algorithm and consistency mode. */
function applies({ algorithm, mode }: Values, field: string): boolean {
  if (field === 'sync') return mode !== ''
  return (
    ALGORITHMS[algorithm].uses.includes(field) ||
    !Object.values(ALGORITHMS).some(({ uses }) => uses.includes(field))
  )
}

function filledValues(values: Values): Partial<Values> {
  return Object.fromEntries(
    Object.entries(values).filter(([field, value]) => value && applies(values, field)),
  )
}

function definitionOf(values: Values): LimitDefinition {
  const { domain: _, limit, burst, parts, keys, match, shares, replaces, ...texts } = filledValues(values)
  return {
    ...(texts as object),
    limit: Number(limit),
    ...(burst && { burst: Number(burst) }),
    ...(parts && { parts: Number(parts) }),
    ...(keys && { keys: Number(keys) }),
    ...(match && { match: parsePairs(match, String) }),
    ...(shares && { shares: parsePairs(shares, Number) }),
    ...(replaces && { replaces: linesOf(replaces) }),
  }
}

function commandOf(values: Values, replace: boolean): string {
  const {
    name = 'NAME',
    domain,
    on_error,
    match = '',
    shares = '',
    replaces = '',
    ...options
  } = filledValues(values)
  const lists = { match: linesOf(match), share: linesOf(shares), replaces: linesOf(replaces) }
  return cliCommand('limit set', [name], {
    domain: domain !== DEFAULT_DOMAIN && domain,
    ...options,
    'on-error': on_error,
    ...lists,
    replace,
  })
}

/** The button that creates a rate limit, or edits `saved`. */
export function SaveLimit({ domain, saved }: { readonly domain: string; readonly saved?: Saved<Limit> }) {
  return (
    <Action
      {...(saved
        ? { label: 'Edit', title: `Edit ${saved.definition.name}`, submitLabel: 'Save' }
        : { label: 'Create rate limit', variant: 'primary' })}
      permission={saved ? ['alter', 'limit', domain] : ['alter', 'limit']}
      initial={valuesOf(domain, saved?.definition)}
      fields={(form) => <LimitFields {...form} isNew={!saved} />}
      command={(values) => commandOf(values, saved !== undefined)}
      submit={(values, header) => {
        const { name, domain } = values
        const params = { path: { name }, query: { domain }, header: { ...header, ...precondition(saved) } }
        // An empty `match` applies to every descriptor, but looks like a missing one in the form.
        const match = formatPairs(saved?.definition.match) === values.match && {
          match: saved?.definition.match,
        }
        return api.PUT('/v1/limits/{name}', {
          params,
          body: { ...definitionOf(values), ...match, envoy: saved?.definition.envoy },
        })
      }}
      success="Rate limit saved"
      onDone={({ name, domain }) => navigate(['limits', name], { domain })}
    />
  )
}

function LimitFields({ values, bind, isNew }: Form<Values> & { readonly isNew: boolean }) {
  const text = (field: Exclude<keyof Values, 'shadow' | 'algorithm'>, label: string, props: object) =>
    applies(values, field) && <TextField label={label} {...props} {...bind(field)} />
  return (
    <>
      {isNew && text('name', 'Name', { required: true })}
      <div class="field-row">
        {text('limit', 'Requests', { type: 'number', required: true, hint: 'For each key, such as a user.' })}
        {text('window', 'Per', { required: true, hint: 'Such as 10s, 1m, 1h or 1d.' })}
        {text('lease', 'Lease', { required: true, hint: 'Frees a slot that was not released.' })}
      </div>
      <SelectField
        label="Algorithm"
        options={ALGORITHM_LABELS}
        hint={ALGORITHMS[values.algorithm].hint}
        {...bind('algorithm')}
      />
      <CheckField
        label="Shadow mode"
        hint="Allow everything, and only count what would be denied."
        {...bind('shadow')}
      />
      <Collapsible summary="More options">
        <div class="field-row">
          {isNew && text('domain', 'Domain', { hint: 'A namespace, such as a team.' })}
          {text('burst', 'Burst', { type: 'number' })}
          {text('zone', 'Time zone', { placeholder: 'UTC' })}
          {text('parts', 'Sub-windows', { type: 'number', placeholder: '60' })}
          {text('rounding', 'Rounding', { suggestions: ['interpolate', 'conservative'] })}
          {text('keys', 'Maximum keys', { type: 'number', placeholder: '2000000' })}
          <SelectField label="If unavailable" options={{ '': 'Allow', deny: 'Deny' }} {...bind('on_error')} />
          <SelectField
            label="Consistency"
            options={{ '': 'Strict', leased: 'Leased', eventual: 'Eventual' }}
            {...bind('mode')}
          />
          {text('sync', 'Sync interval', { placeholder: '100ms' })}
        </div>
        {text('events', 'Events topic', {
          hint: 'Receives a record when a key is denied or near its limit.',
        })}
        {text('match', 'Request attributes', {
          rows: 2,
          hint: 'One per line, such as path=/login or user=*.',
        })}
        {text('replaces', 'Replaces', {
          rows: 2,
          hint: 'Limits to skip when this one matches, one per line.',
        })}
        {text('shares', 'Priority shares', { rows: 2, hint: 'One per line, such as batch=0.5.' })}
      </Collapsible>
    </>
  )
}
