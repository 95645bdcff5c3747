import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs'
import { messageOf } from './errors.ts'
import { OptionsError } from './options.ts'
import { shippedTimeZones, useTimeZoneData } from './time-zone-data.ts'
import { parseTzif, type Transitions } from './tzif.ts'

/** Matches the files and folders of zones, but not `posix`, `right`, `localtime`, tables or documents. */
const ZONE_FILE = /^(?!SECURITY$)[A-Z][\w+-]*$/

/**
 * Makes this process use the TZif files in a directory such as /usr/share/zoneinfo, or the shipped data if
 * `directory` is null. Reads all files now, so that a later update of the directory cannot mix two releases.
 * Returns a warning if the shipped data is newer, and is used instead.
 * @throws OptionsError if the directory has no version or no zones, or has a damaged file
 */
export function useTimeZoneDirectory(directory: string | null): string | null {
  const data = directory === null ? null : readDirectory(directory)
  const isOlder = data !== null && data.version < shippedTimeZones().version
  useTimeZoneData(isOlder ? null : data)
  if (!isOlder) return null
  return `using the shipped time zone data ${shippedTimeZones().version}, because ${directory} has the older ${data.version}`
}

function readDirectory(directory: string) {
  const zones = new Map<string, () => Transitions>()
  let path = `${directory}/${existsSync(`${directory}/+VERSION`) ? '+VERSION' : 'tzdata.zi'}`
  const readFolder = (prefix: string): void => {
    for (const name of readdirSync(`${directory}/${prefix}`).filter((each) => ZONE_FILE.test(each))) {
      path = `${directory}/${prefix}${name}`
      if (statSync(path).isDirectory()) readFolder(`${prefix}${name}/`)
      else zones.set(`${prefix}${name}`.toLowerCase(), parseTzif(readFileSync(path)))
    }
  }
  try {
    const version = /^(?:# version )?(\d{4}[a-z]+)/.exec(readFileSync(path, 'latin1'))?.[1]
    if (version === undefined) throw new Error('it does not start with a version such as 2026a')
    readFolder('')
    if (zones.size === 0) throw new Error('its directory has no zones')
    return { version, zones }
  } catch (error) {
    throw new OptionsError([
      `time.zone.data.dir: cannot read ${path}: ${messageOf(error)}; name a directory with TZif files and tzdata.zi or +VERSION, such as /usr/share/zoneinfo`,
    ])
  }
}
