import { createRequire } from 'node:module'
import { getOrCreate } from './collections.ts'
import { type Transitions, withPosixRule } from './tzif.ts'

/** A release of the IANA time zone database. */
interface TimeZoneData {
  /** The release, such as 2026f. Later releases sort after earlier ones. */
  readonly version: string
  /** Computes the transitions of each zone. The keys are in lower case. */
  readonly zones: ReadonlyMap<string, () => Transitions>
}

/** The names that ICU has in addition to IANA's, in the form `zone|alias`. Stored definitions can have them. */
const ICU_LINKS = `Australia/Darwin|ACT Australia/Sydney|AET America/Argentina/Buenos_Aires|AGT Africa/Cairo|ART
  America/Anchorage|AST America/Sao_Paulo|BET Asia/Dhaka|BST Africa/Maputo|CAT America/St_Johns|CNT America/Chicago|CST
  Asia/Shanghai|CTT Africa/Nairobi|EAT Europe/Paris|ECT America/Indiana/Indianapolis|IET Asia/Kolkata|IST Asia/Tokyo|JST
  Pacific/Apia|MIT Asia/Yerevan|NET Pacific/Auckland|NST Asia/Karachi|PLT America/Phoenix|PNT America/Puerto_Rico|PRT
  America/Los_Angeles|PST Pacific/Guadalcanal|SST Asia/Ho_Chi_Minh|VST America/Los_Angeles|US/Pacific-New
  America/Regina|Canada/East-Saskatchewan`
/** ICU's SystemV zones. Their daylight saving time lasts from the last Sunday of April to that of October. */
const SYSTEM_V = 'AST4 AST4ADT CST6 CST6CDT EST5 EST5EDT HST10 MST7 MST7MDT PST8 PST8PDT YST9 YST9YDT'

const require = createRequire(import.meta.url)
let shipped: ReturnType<typeof loadShipped> | undefined
let configured: TimeZoneData | null = null
const computed = new Map<() => Transitions, Transitions>()

/** Returns the data of the moment-timezone package. The first call takes about 5 ms. */
export function shippedTimeZones() {
  shipped ??= loadShipped()
  return shipped
}

function loadShipped() {
  const packed: {
    version: string
    zones: string[]
    links: string[]
  } = require('moment-timezone/data/packed/latest.json')
  const zones = new Map<string, () => Transitions>()
  const names = packed.zones.map((text) => text.slice(0, text.indexOf('|')))
  for (const [index, name] of names.entries())
    zones.set(name.toLowerCase(), () => unpack(packed.zones[index]!))
  for (const name of SYSTEM_V.toLowerCase().split(' '))
    zones.set(`systemv/${name}`, withPosixRule(null, name.endsWith('t') ? `${name},M4.5.0,M10.5.0` : name)!)
  const pairs = [...packed.links, ...ICU_LINKS.split(/\s+/)].map(
    (link) => link.split('|') as [string, string],
  )
  const links = new Map(pairs.map(([zone, alias]) => [alias.toLowerCase(), zone]))
  return { version: packed.version, zones, links, names: [...names, ...pairs.map(([, alias]) => alias)] }
}

function unpack(text: string): Transitions {
  // The package's main file would also register all zones with the application's copy of moment.
  const { tz }: typeof import('moment-timezone') = require('moment-timezone/moment-timezone.js')
  const { untils, offsets } = tz.unpack(text)
  return {
    timesS: untils.slice(0, -1).map((ms) => ms / 1_000),
    offsetsS: offsets.map((minutesWest) => 0 - Math.round(minutesWest * 60)),
  }
}

/** Replaces the shipped data for the whole process, or returns to it. Existing `TimeZone` objects do not change. */
export function useTimeZoneData(data: TimeZoneData | null): void {
  configured = data
  computed.clear()
}

/** Returns the release of the time zone data that this process uses. */
export function timeZoneDataVersion(): string {
  return (configured ?? shippedTimeZones()).version
}

/** Returns a warning if the data in use is from before last year. IANA publishes several releases in a year. */
export function oldTimeZoneDataWarnings(nowMs: number) {
  const version = timeZoneDataVersion()
  if (Number.parseInt(version, 10) >= new Date(nowMs).getUTCFullYear() - 1) return []
  const message = `the time zone data ${version} is old, so local times may be wrong`
  return [
    {
      kind: 'time-zone-data-old',
      message,
      nextStep: 'Upgrade Millrace, or set time.zone.data.dir to newer data.',
    },
  ]
}

/**
 * Returns the transitions of a zone, ignoring case, or null if there is no such zone. The shipped data supplies the
 * names that the configured data lacks: some systems package the old aliases separately.
 */
export function findTransitions(name: string): Transitions | null {
  const key = name.replace(/[A-Z]+/g, (letters) => letters.toLowerCase())
  const { zones, links } = shippedTimeZones()
  const compute = configured?.zones.get(key) ?? zones.get(key)
  if (compute !== undefined) return getOrCreate(computed, compute, compute)
  return links.has(key) ? findTransitions(links.get(key)!) : null
}
