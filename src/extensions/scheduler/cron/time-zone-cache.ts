import { nearestNames } from '../../../base/options.ts'
import { isTimeZone, TimeZone } from '../../../base/time-zone.ts'
import { shippedTimeZones } from '../../../base/time-zone-data.ts'

const CACHED_ZONES_MAX = 64

/** Caches time zones by name, so that schedules in the same zone share one object. */
export class TimeZoneCache {
  readonly #zones = new Map<string, TimeZone>()

  /** Returns the time zone with this IANA name, or an error message if there is none. */
  find(name: string): TimeZone | string {
    const cached = this.#zones.get(name)
    if (cached !== undefined) return cached
    if (!isTimeZone(name)) return unknownZoneMessage(name)
    const zone = new TimeZone(name)
    if (this.#zones.size >= CACHED_ZONES_MAX) this.#zones.delete(this.#zones.keys().next().value!)
    this.#zones.set(name, zone)
    return zone
  }
}

/** Returns the error message for an unknown time zone, suggesting a zone with a similar name or city. */
function unknownZoneMessage(name: string): string {
  const offset = /^(?:UTC|GMT)?([+-])0?(\d{1,2})(?::?00)?$/i.exec(name)
  if (offset !== null || /\d:?\d\d$/.test(name)) {
    const [, sign, hours] = offset ?? []
    const fixed =
      hours === undefined ? '' : `, or Etc/GMT${sign === '+' ? '-' : '+'}${hours} for a fixed offset`
    return `${name} is a UTC offset, not a time zone: use an IANA name such as Europe/Berlin${fixed}`
  }
  const zones = shippedTimeZones().names.filter((zone) => zone.includes('/'))
  const zonesByCity = new Map(zones.map((zone) => [zone.slice(zone.lastIndexOf('/') + 1), zone]))
  const city = name.slice(name.lastIndexOf('/') + 1)
  const suggestions = [
    ...nearestNames(name, zones, 1),
    ...nearestNames(city, zonesByCity.keys(), 1).map((match) => zonesByCity.get(match)!),
  ]
  const hint =
    suggestions.length === 0 ? 'use an IANA name such as Europe/Berlin' : `did you mean ${suggestions[0]}?`
  return `unknown time zone ${name}: ${hint}`
}
