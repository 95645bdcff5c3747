import type { PageRequest } from '../../../base/page-collector.ts'
import type { StoredRow } from '../../../base/rate/keyed-limit.ts'
import { algorithmOf } from '../../../base/rate/limit-definition.ts'
import { encodeRow } from '../../../base/rate/meter.ts'
import type { ReadonlyLimits } from '../checks/evaluate-check.ts'
import { type LimitOverride, validateOverride } from '../rules/limit-override.ts'
import type { LimitRule } from '../rules/limit-rule.ts'
import { convertUsage, overrideBytes, rowBytesMax, usageUnder } from './key-override.ts'
import type { LeaderLimit } from './leader-limit-state.ts'
import type { LimitMemory } from './limit-memory.ts'
import { THROTTLE_RULE } from './throttle-check.ts'

/** A command on the overrides of the rate limit `name`. */
export type OverrideCommand = { readonly name: string } & (
  | SetOverride
  | { readonly kind: 'delete-override'; readonly key: string }
  | { readonly kind: 'list-overrides'; readonly page: PageRequest }
)

interface SetOverride extends Omit<LimitOverride, 'expiresAtMs'> {
  readonly kind: 'set-override'
  readonly durationMs: number | null
  /** The settings that keep their stored values if the command has none. */
  readonly kept?: readonly ('burst' | 'expires_in')[]
}

/** Each event carries the key's usage, converted to the size that applies from then on. */
export type OverrideEvent =
  | { readonly kind: 'override'; readonly override: LimitOverride; readonly cells: readonly number[] }
  | { readonly kind: 'override-deleted'; readonly row: StoredRow }

export type OverrideReply =
  /** The listed overrides, or the one that was saved or deleted. */
  | { readonly overrides: readonly LimitOverride[]; readonly isNew?: boolean }
  | { readonly notFound: string }
  | { readonly invalid: string }
  | { readonly capacityError: string }

interface OverrideDecision {
  readonly reply: OverrideReply
  readonly event?: OverrideEvent
}

type Limit = LeaderLimit<LimitMemory>

/** Maximum overrides per domain. It bounds each scan of them, and the hashes that other brokers fetch. */
export const OVERRIDES_MAX = 50_000

/** Decides a command on overrides. `wallMs` dates the expiry, and `nowMs` is the time of the usage. */
export function decideOverrideCommand(
  limits: ReadonlyLimits<Limit>,
  command: OverrideCommand,
  wallMs: number,
  nowMs: number,
): OverrideDecision {
  const limit = limits.get(command.name)
  if (limit === undefined) return { reply: { notFound: `rate limit ${command.name} does not exist` } }
  if (command.kind === 'list-overrides')
    return { reply: { overrides: limit.overrides?.list(command.page) ?? [] } }
  const existing = limit.overrideOf(command.key)
  if (command.kind === 'delete-override')
    return existing === undefined
      ? { reply: { notFound: `rate limit ${command.name} has no override for the key ${command.key}` } }
      : { reply: { overrides: [existing.definition] }, event: overrideDeletion(limit, command.key, nowMs) }
  const override = definitionOf(command, existing?.definition, wallMs)
  const invalid =
    command.name === THROTTLE_RULE.name
      ? 'CL.THROTTLE takes its limit from the arguments of each call, so it cannot have overrides'
      : validateOverride(limit.rule, override)
  if (invalid !== null) return { reply: { invalid } }
  const { meter, row } = usageUnder(limit, override, limit.usageOf(override.key), nowMs)
  const cells = encodeRow(meter, row, nowMs)
  const rowBytes = rowBytesMax(algorithmOf(limit.rule), override.limit, cells.length)
  const addedBytes = overrideBytes(override.key, rowBytes) - (existing?.bytes ?? 0)
  const reason =
    existing === undefined && countOverrides(limits) >= OVERRIDES_MAX
      ? `the domain has the maximum of ${OVERRIDES_MAX} overrides`
      : limit.memory.overridesRejection(addedBytes)
  if (reason !== null)
    return { reply: { capacityError: `cannot save the override: ${reason}: delete unused overrides` } }
  const reply = { overrides: [override], isNew: existing === undefined }
  return { reply, event: { kind: 'override', override, cells } }
}

function definitionOf(
  command: SetOverride,
  stored: LimitOverride | undefined,
  wallMs: number,
): LimitOverride {
  const { key, limit, durationMs, kept = [] } = command
  const isExpired = stored?.expiresAtMs !== undefined && stored.expiresAtMs <= wallMs
  const keptOf = (field: (typeof kept)[number]) => (kept.includes(field) && !isExpired ? stored : undefined)
  const burst = command.burst ?? keptOf('burst')?.burst
  const expiresAtMs = durationMs === null ? keptOf('expires_in')?.expiresAtMs : Math.ceil(wallMs) + durationMs
  return {
    key,
    limit,
    ...(burst !== undefined && { burst }),
    ...(expiresAtMs !== undefined && { expiresAtMs }),
  }
}

/** Returns the number of overrides of all limits in a domain. */
export function countOverrides(limits: ReadonlyLimits<Limit>): number {
  let count = 0
  for (const [, { overrides }] of limits.entries()) count += overrides?.byKey.size ?? 0
  return count
}

/** Returns the event that deletes a key's override and moves its usage back to the limit's table. */
export function overrideDeletion(limit: Limit, key: string, nowMs: number): OverrideEvent {
  const { meter, row } = convertUsage(limit.usageOf(key), limit.rule, limit.usage.meter, nowMs)
  return { kind: 'override-deleted', row: { kind: 'use', key, cells: encodeRow(meter, row, nowMs) } }
}

/** Applies an event to a limit's overrides, and charges their memory. */
export function applyOverrideEvent(limit: Limit, event: OverrideEvent): void {
  const overrides = limit.getOrCreateOverrides()
  if (event.kind === 'override') overrides.set(event.override, event.cells)
  else {
    overrides.delete(event.row.key)
    limit.usage.restore(event.row)
  }
  limit.memory.chargeOverrides(overrides.bytes)
}

/** Returns the reply that rejects `rule` if the limit's overrides cannot apply under it, otherwise null. */
export function rejectRuleForOverrides({ overrides, memory }: Limit, rule: LimitRule): OverrideReply | null {
  if (overrides === null || overrides.byKey.size === 0) return null
  const { limitMax, addedBytes } = overrides.demandsUnder(rule)
  const invalid = validateOverride(rule, { limit: limitMax })
  if (invalid !== null)
    return { invalid: `change or delete the overrides of rate limit ${rule.name} first: ${invalid}` }
  const reason = memory.overridesRejection(addedBytes)
  if (reason === null) return null
  return { capacityError: `cannot save the rate limit: its overrides would need more memory: ${reason}` }
}
