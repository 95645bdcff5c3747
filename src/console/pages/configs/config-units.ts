import { unitOfConfig } from '../../../base/units.ts'
import { formatBytes, formatDuration } from '../../lib/format.ts'

const INT64_MAX = '9223372036854775807'

/** Returns a config value in readable units, such as "7 d", or null if it has no unit. */
export function explainValue(name: string, value: string): string | null {
  if (value === INT64_MAX || (value === '-1' && name.includes('retention'))) return 'unlimited'
  if (!/^\d{4,}$/.test(value)) return null
  if (unitOfConfig(name) === 'ms') return formatDuration(Number(value))
  return unitOfConfig(name) === 'bytes' ? formatBytes(Number(value)) : null
}

/** Describes the units that `toBaseUnit` accepts for a config. */
export function unitHint(name: string): string | null {
  const unit = unitOfConfig(name)
  if (unit === 'bytes') return 'Bytes, or a size such as 512KiB, 16MB or 1GiB.'
  return unit && `A duration such as 30s, 12h or 7d. A number without a unit means ${unit}.`
}
