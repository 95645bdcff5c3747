import { inapplicableLimitFields } from '../base/rate/limit-definition.ts'

/** The settings of a definition, such as a queue, by their names in the HTTP API. */
export type Settings = Readonly<Record<string, unknown>>

/** The fields that group several settings. Any other object, such as a payload or headers, is one value. */
const GROUPS = new Set(['retry', 'rate_limit', 'group_rate_limit', 'misfire', 'target', 'breaker', 'tls'])

/** Returns whether a field holds several settings, which can be changed one by one. */
export function isSettingsGroup(name: string, value: unknown): value is Settings {
  return GROUPS.has(name) && typeof value === 'object' && value !== null
}

/**
 * Returns `stored` with the settings that `changes` names. It does not validate the result.
 * @param dropped Returns the stored settings to remove. It is called for each group too.
 */
export function mergeSettings(
  stored: Settings,
  changes: Settings,
  dropped: typeof contradictedSettings = () => [],
): Settings {
  const merged = { ...stored }
  for (const name of dropped(stored, changes)) delete merged[name]
  for (const [name, value] of Object.entries(changes)) {
    if (value === undefined) continue
    const before = merged[name]
    merged[name] = isSettingsGroup(name, value)
      ? mergeSettings(isSettingsGroup(name, before) ? before : {}, value, dropped)
      : value
  }
  return merged
}

/** Returns the stored settings that a change contradicts, such as the `burst` of a limit that becomes a fixed window. */
export function contradictedSettings(stored: Settings, changes: Settings): readonly string[] {
  const has = (settings: unknown, name: string) => (settings as Settings | undefined)?.[name] !== undefined
  const leavesQueue = has(changes['target'], 'topic') || has(changes['target'], 'webhook')
  if (has(stored['target'], 'queue') && leavesQueue) return ['target', 'overlap', 'deadline_ms']
  if (!has(stored['target'], 'queue') && has(changes['target'], 'queue')) return ['target']
  if (has(changes, 'topic') || has(changes, 'webhook')) return [has(changes, 'topic') ? 'webhook' : 'topic']
  if (has(changes, 'profile') !== has(changes, 'schedule_ms'))
    return [has(changes, 'profile') ? 'schedule_ms' : 'profile']
  const hasAlgorithm = has(stored, 'window') || has(stored, 'lease')
  return hasAlgorithm ? inapplicableLimitFields({ ...stored, ...changes }) : []
}

/** Returns a copy of `settings` without the one at a dotted path, such as `retry.attempts`. */
export function withoutSetting(settings: Settings, path: string): Settings {
  const [name, ...rest] = path.split('.') as [string, ...string[]]
  const { [name]: value, ...others } = settings
  if (rest.length === 0) return others
  return isSettingsGroup(name, value)
    ? { ...settings, [name]: withoutSetting(value, rest.join('.')) }
    : settings
}
