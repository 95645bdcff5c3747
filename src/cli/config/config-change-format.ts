import type { ConfigChange, ConfigChanges } from '../../sdk/kafka/config-admin.ts'

/** Formats config changes as one human-readable line. */
export function formatConfigChanges(changes: ConfigChanges): string {
  return [...changes].map(([name, change]) => formatChange(name, change)).join(', ')
}

function formatChange(name: string, change: ConfigChange): string {
  if (change === null) return `${name} unset`
  if (typeof change === 'string') return `${name}=${change}`
  return 'append' in change
    ? `${change.append} appended to ${name}`
    : `${change.subtract} removed from ${name}`
}

/**
 * Converts config changes to `--json` output. Each name maps to its new value, null (unset), `{"append":"…"}`
 * or `{"subtract":"…"}`.
 */
export function configChangesToJson(changes: ConfigChanges): Record<string, ConfigChange> {
  return Object.fromEntries(changes)
}
