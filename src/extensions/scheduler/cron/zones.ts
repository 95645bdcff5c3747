import { nearestNames } from '../../../base/options.ts'
import { isTimeZone, TimeZone } from '../../../base/time-zone.ts'

/** The most zones that are remembered. */
const ZONES_MAX = 64

/** The time zones of schedules: those in the same zone share its clocks. */
export class Zones {
  readonly #zones = new Map<string, TimeZone>()

  /** The zone of a name, or what is wrong with the name. */
  find(name: string): TimeZone | string {
    const known = this.#zones.get(name)
    if (known !== undefined) return known
    if (!isTimeZone(name)) return wrongZone(name)
    const zone = new TimeZone(name)
    if (this.#zones.size >= ZONES_MAX) this.#zones.delete(this.#zones.keys().next().value!)
    this.#zones.set(name, zone)
    return zone
  }
}

/** Tells that there is no such zone, and which one may be meant: one whose name is near, or whose place is. */
function wrongZone(name: string): string {
  const offset = /^(?:UTC|GMT)?([+-])0?(\d{1,2})(?::?00)?$/i.exec(name)
  if (offset !== null || /\d:?\d\d$/.test(name)) {
    const [, sign, hours] = offset ?? []
    const fixed =
      hours === undefined ? '' : `, or Etc/GMT${sign === '+' ? '-' : '+'}${hours} for a fixed offset`
    return `${name} is a UTC offset, not a time zone: use an IANA name such as Europe/Berlin${fixed}`
  }
  const zones = Intl.supportedValuesOf('timeZone')
  const places = new Map(zones.map((zone) => [zone.slice(zone.lastIndexOf('/') + 1), zone]))
  const place = name.slice(name.lastIndexOf('/') + 1)
  const near = [
    ...nearestNames(name, zones, 1),
    ...nearestNames(place, places.keys(), 1).map((one) => places.get(one)!),
  ]
  const hint = near.length === 0 ? 'use an IANA name such as Europe/Berlin' : `did you mean ${near[0]}?`
  return `unknown time zone ${name}: ${hint}`
}
