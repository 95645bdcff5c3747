import { formatBytes, formatDuration, parseDuration } from '../../lib/format.ts'

const INT64_MAX = '9223372036854775807'

const isDuration = (name: string) => name.endsWith('.ms')
const isSize = (name: string) => name.endsWith('.bytes')

/** Returns a config value in readable units, such as "7 d", or null if it has no unit. */
export function explainValue(name: string, value: string): string | null {
  if (value === INT64_MAX || (value === '-1' && name.includes('retention'))) return 'unlimited'
  if (!/^\d{4,}$/.test(value)) return null
  if (isDuration(name)) return formatDuration(Number(value))
  return isSize(name) ? formatBytes(Number(value)) : null
}

/** Describes the units that `toBaseUnit` accepts for a config. */
export function unitHint(name: string): string | null {
  if (isDuration(name)) return 'Milliseconds, or a duration such as 30s, 12h or 7d.'
  return isSize(name) ? 'Bytes, or a size such as 512KiB, 16MiB or 1GiB.' : null
}

/** Converts a config value such as `7d` or `1GiB` to milliseconds or bytes. Returns other text unchanged. */
export function toBaseUnit(name: string, text: string): string {
  if (isDuration(name) && /[a-z]/.test(text)) return String(parseDuration(text.replaceAll(' ', '')))
  const size = isSize(name) && /^(\d+(?:\.\d+)?) ?([KMGT])IB$/.exec(text.trim().toUpperCase())
  return size ? String(Math.round(Number(size[1]) * 1024 ** ('KMGT'.indexOf(size[2]!) + 1))) : text
}
