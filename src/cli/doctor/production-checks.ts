import { existsSync, readFileSync, statfsSync, statSync } from 'node:fs'
import { createRequire } from 'node:module'
import { isIP } from 'node:net'
import { dirname, join } from 'node:path'
import { tryOrNull } from '../../base/errors.ts'
import { openFilesMax } from '../../broker/net/open-file-limit.ts'
import type { BrokerOptions } from '../../broker/options/broker-options.ts'
import { isLoopback, parseHostAndPort } from '../../broker/options/host-and-port.ts'
import { type Diagnosis, nearestExistingParent, ok, readText, warn } from './host-checks.ts'

const CHECK = 'production'
const FREE_SHARE_MIN = 0.25
const OPEN_FILES_MIN = 65_536
/** The end of each LTS release's security updates, by major version. Later versions count as supported. */
const NODE_END_OF_LIFE: Readonly<Record<number, string>> = {
  20: '2026-04-30',
  22: '2027-04-30',
  24: '2028-04-30',
  26: '2029-04-30',
}
const NODE_MAJOR_KNOWN_MAX = 26
/** The result of adjtimex(2) if no time service disciplines the clock. */
const TIME_ERROR = 5
/** More than the size of `struct timex` on any architecture. */
const TIMEX_BYTES = 512
/** Matches the control group of a system service or a container. */
const SUPERVISED = /system\.slice|docker|libpod|kubepods/

/** The facts about this machine that the production checks need. Null means that it cannot be determined. */
export interface HostFacts {
  readonly nowMs: number
  readonly nodeMajor: number
  /** The free share of the data directory's file system, from 0 to 1. */
  readonly freeShare: number | null
  /** The open file limit of the running broker, or else of this process. */
  readonly openFiles: number
  readonly isClockSynchronized: boolean | null
  /** Whether the running broker is a system service or in a container. Null if no broker is running. */
  readonly isSupervised: boolean | null
  /** The path of a CA key beside the broker's truststore, or null if there is none. */
  readonly caKeyPath: string | null
}

/** Checks what production needs of one machine and of its broker's settings. */
export function checkProduction(options: BrokerOptions, facts: HostFacts): Diagnosis[] {
  const findings = [...hostFindings(facts), ...membershipFindings(options)].filter((each) => each !== false)
  if (findings.length > 0) return findings.map((message) => warn(CHECK, message))
  const unchecked =
    facts.isSupervised === null ? '; no running broker was found, so its supervisor was not checked' : ''
  return [ok(CHECK, `this machine and its settings are ready for production${unchecked}`)]
}

function hostFindings(facts: HostFacts): readonly (string | false)[] {
  const { nodeMajor, freeShare, openFiles } = facts
  const isNodeSupported =
    nodeMajor > NODE_MAJOR_KNOWN_MAX || facts.nowMs < Date.parse(NODE_END_OF_LIFE[nodeMajor] ?? '')
  return [
    !isNodeSupported && `Node ${nodeMajor} has no long-term support: install the current LTS release`,
    freeShare !== null &&
      freeShare < FREE_SHARE_MIN &&
      `${Math.floor(freeShare * 100)}% of the disk is free: keep ${FREE_SHARE_MIN * 100}% free, by adding space or lowering retention`,
    openFiles < OPEN_FILES_MIN &&
      `the open file limit is ${openFiles}: give the broker ${OPEN_FILES_MIN} or more`,
    facts.isClockSynchronized === false && 'the clock is not synchronized: run NTP or chrony',
    facts.isClockSynchronized === null &&
      'cannot determine whether the clock is synchronized: check that NTP or chrony runs',
    facts.isSupervised === false &&
      "the running broker is not a system service, so nothing may restart it: install it with 'millrace security init --production'",
    facts.caKeyPath !== null &&
      `${facts.caKeyPath} lets anyone who reads it impersonate a broker: store it away from the brokers`,
  ]
}

function membershipFindings(options: BrokerOptions): readonly (string | false)[] {
  const isClustered = options.peerListener !== null && !isLoopback(options.peerListener.host)
  const peers = options.get('peer.initial.brokers')
  const byAddress = (peers ?? []).filter((peer) => isIP(parseHostAndPort(peer).host) !== 0)
  return [
    isClustered &&
      options.configuredText('node.id') === null &&
      'node.id is not set, so the broker gets a new ID after it loses its disk: set node.id',
    isClustered &&
      peers === null &&
      'the broker has no list of its peers, so it may not find its cluster after it loses its disk: set peer.initial.brokers (--peers)',
    byAddress.length > 0 &&
      `the peer list has IP addresses (${byAddress.join(', ')}): use DNS names, which can move to a new machine`,
  ]
}

/** Reads the facts about this machine and about the broker that uses the data directory, if one is running. */
export function readHostFacts(options: BrokerOptions, nowMs: number): HostFacts {
  const { dataDirectory } = options
  const disk = tryOrNull(() => statfsSync(nearestExistingParent(dataDirectory)))
  const brokerId = lockHolderOf(join(dataDirectory, '.lock'))
  const groups = brokerId === null ? null : readText(`/proc/${brokerId}/cgroup`)
  const truststore = options.get('ssl.truststore.location')
  const caKeyPath = truststore === null ? null : join(dirname(truststore), 'ca.key')
  return {
    nowMs,
    nodeMajor: Number.parseInt(process.versions.node, 10),
    freeShare: disk === null || disk.blocks === 0 ? null : disk.bavail / disk.blocks,
    openFiles: openFilesMax(brokerId ?? 'self'),
    isClockSynchronized: tryOrNull(isClockSynchronized),
    // In a container's own control group namespace, every path is the root.
    isSupervised: groups === null ? null : SUPERVISED.test(groups) || /^(.*:\/\n)+$/.test(groups),
    caKeyPath: caKeyPath !== null && existsSync(caKeyPath) ? caKeyPath : null,
  }
}

/** Returns the ID of the process that has locked a file, as this process sees it. The file's own text can be stale. */
function lockHolderOf(path: string): number | null {
  return tryOrNull(() => {
    const lock = new RegExp(`FLOCK +ADVISORY +WRITE +([1-9]\\d*) +\\w+:\\w+:${statSync(path).ino} `)
    return Number(lock.exec(readFileSync('/proc/locks', 'latin1'))![1])
  })
}

/** A zeroed argument only reads the clock's state. Throws on a system without adjtimex(2). */
function isClockSynchronized(): boolean | null {
  const koffi = createRequire(import.meta.url)('koffi') as typeof import('koffi')
  const state: number = koffi.load(null).func('int adjtimex(void *)')(Buffer.alloc(TIMEX_BYTES))
  return state < 0 ? null : state !== TIME_ERROR
}
