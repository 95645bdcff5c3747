import { seededRandom } from '../../support/data/seeded-random.ts'
import type { HostedService } from './broker-host.ts'

/**
 * The optional workloads, each with the probability that a run includes it. Producers and consumers always
 * run.
 */
const WORKLOAD_PROBABILITIES = {
  transactions: 0.6,
  groups: 0.5,
  compaction: 0.5,
  topics: 0.5,
  snapshots: 0.2,
  'consumer-group': 0.3,
  'share-group': 0.2,
  'dead-letters': 0.3,
}
export const SERVICES = ['counters', 'limits', 'locks', 'delayed', 'schedules', 'webhooks', 'jobs'] as const
const SERVICE_PROBABILITY = 0.65

type Workload = keyof typeof WORKLOAD_PROBABILITIES
export const WORKLOADS = Object.keys(WORKLOAD_PROBABILITIES) as Workload[]

/** A single fault that leaves a majority connected and outlasts the broker's timeouts. */
export type Outage = 'broker-down' | 'broker-isolated' | 'link-down' | 'rack-down'

/** A phase without random faults: an outage, or a long series of leader changes. */
type Episode = Outage | 'elections'

/** The worst that happens to a disk. Only one disk per run loses records, so that a copy always remains. */
type DiskFaults = 'none' | 'damage' | 'loss'

/** Everything that defines one simulator run. Equal scenarios produce equal runs. */
export interface Scenario {
  readonly seed: number
  readonly brokers: number
  /** The number of additional brokers that join during the run. */
  readonly late: number
  /** The built-in service that the brokers run and clients use, or null for none. */
  readonly hosts: HostedService | null
  readonly workloads: readonly Workload[]
  readonly disks: DiskFaults
  readonly episode: Episode | null
  /** The duration of the random faults. A scripted outage (`episode`) halves this time and the faults. */
  readonly minutes: number
  readonly faults: number
  /** Restricts the random faults to those whose name contains one of these texts. Empty: a random subset. */
  readonly only: readonly string[]
  /** Whether the topics are tiered, and the brokers share a faulty bucket. A seed never draws this. */
  readonly isTiered?: boolean
  /** Further options of all brokers. */
  readonly options?: Readonly<Record<string, string>>
  /** Puts each broker in its own rack, with this one-way delay between them and its own broker options. */
  readonly sites?: { readonly delayMs: number; readonly options: readonly Readonly<Record<string, string>>[] }
}

/** The rack of each broker, by cluster size. No rack holds a majority. */
export const RACKS: Readonly<Record<number, string>> = { 4: 'aabc', 5: 'aabbc' }

/**
 * Draws the scenario of a seed. Each run gets a subset of the workloads and faults (swarm testing, Groce et
 * al. 2012), which is cheaper than all of them and reaches states that one feature would hide from another.
 */
export function scenarioOf(seed: number, overrides: Partial<Scenario> = {}): Scenario {
  const random = seededRandom(seed ^ 0x2545f491)
  const pick = <T>(choices: readonly T[]): T => choices[Math.floor(random() * choices.length)]!
  const drawnBrokers = pick([1, 3, 3, 3, 3, 3, 3, 3, 3, 4, 4, 5])
  const { brokers = drawnBrokers } = overrides
  const late = random() < 0.2 && brokers === 3 && overrides.brokers === undefined ? 1 : 0
  const service = pick(SERVICES)
  const hosts = random() < SERVICE_PROBABILITY ? service : null
  const workloads = WORKLOADS.filter((workload) => random() < WORKLOAD_PROBABILITIES[workload])
  const disks = pick<DiskFaults>(['none', 'damage', 'damage', 'loss'])
  const episode = pick<Episode | null>([
    ...([null, null, null, null, null, 'elections', 'broker-isolated', 'link-down', 'link-down'] as const),
    ...Array<Episode>(brokers in RACKS ? 4 : 2).fill(brokers in RACKS ? 'rack-down' : 'broker-down'),
  ])
  const drawn = { seed, brokers, late, hosts, workloads, disks, episode, minutes: 1, faults: 20, only: [] }
  // With fewer than three brokers, no majority survives the loss of a disk or a broker.
  return { ...drawn, ...overrides, ...(brokers < 3 ? { disks: 'none', episode: null } : {}) }
}

/** A one-line summary of a scenario. */
export function describeScenario({ brokers, late, hosts, workloads, disks, episode }: Scenario): string {
  const size = `${brokers}${late > 0 ? `+${late}` : ''} brokers`
  return [size, ...workloads, hosts, disks === 'none' ? null : `disk ${disks}`, episode]
    .filter((part) => part !== null)
    .join(', ')
}
