import type { HostedSystem } from './broker-host.ts'

/** A life in which a fault was found that has been mended since. */
interface KnownSeed {
  readonly seed: number
  readonly brokers: number
  /** As of a world: more brokers that join later. */
  readonly late?: number
  readonly hosts?: HostedSystem
  readonly minutes: number
  readonly faults: number
  /** The fault, as its commit names it. */
  readonly found: string
}

/**
 * Lives that once showed a fault. As the world changes a seed comes to another life, so that each fault has a test of its own where it
 * lived; these run all the same, with `npm run sim -- --known`.
 */
export const KNOWN_SEEDS: readonly KnownSeed[] = [
  {
    seed: 121,
    brokers: 3,
    minutes: 2,
    faults: 20,
    found: 'a leader that had stood still refused a producer for good',
  },
  { seed: 703, brokers: 3, minutes: 2, faults: 40, found: 'a replica was deleted while its vote was needed' },
  {
    seed: 713,
    brokers: 3,
    minutes: 2,
    faults: 40,
    found: 'a follower was to begin behind what it had written',
  },
  {
    seed: 728,
    brokers: 3,
    late: 1,
    minutes: 2,
    faults: 40,
    found: 'a replica was deleted while its vote was needed',
  },
  {
    seed: 13,
    brokers: 3,
    minutes: 4,
    faults: 30,
    found: 'damage among deleted records kept those behind it from being healed',
  },
  {
    seed: 1,
    brokers: 3,
    minutes: 4,
    faults: 30,
    found: 'a leader ended when it had sent a part of a compacted log that is empty',
  },
  {
    seed: 200299,
    brokers: 3,
    hosts: 'limits',
    minutes: 1,
    faults: 20,
    found:
      'a follower that had begun anew was sent all of its log again, and waited for what was damaged in that',
  },
  {
    seed: 300179,
    brokers: 3,
    hosts: 'schedules',
    minutes: 1,
    faults: 20,
    found: 'a damaged voter kept the one that had all from being elected while the voters changed',
  },
  {
    seed: 300201,
    brokers: 3,
    hosts: 'webhooks',
    minutes: 1,
    faults: 20,
    found: 'a retry waited for as long as the clock was set back',
  },
  {
    seed: 400053,
    brokers: 3,
    hosts: 'locks',
    minutes: 1,
    faults: 20,
    found: 'a new replica was told that there was nothing where a damaged batch seemed to reach too far',
  },
  {
    seed: 710109,
    brokers: 3,
    hosts: 'counters',
    minutes: 1,
    faults: 20,
    found: 'a replica was deleted as its move was called off, while its leader made it a voter',
  },
  {
    seed: 850001,
    brokers: 3,
    hosts: 'schedules',
    minutes: 1,
    faults: 20,
    found: 'a start went on for 20 s on a disk that had failed',
  },
  {
    seed: 870565,
    brokers: 3,
    hosts: 'locks',
    minutes: 1,
    faults: 20,
    found:
      'a lock was taken back with the connection of an earlier attempt, after its client had heard that it held it',
  },
  {
    seed: 951319,
    brokers: 3,
    hosts: 'schedules',
    minutes: 1,
    faults: 20,
    found: 'a damaged voter of two kept all from being elected while a third was added',
  },
  {
    seed: 951446,
    brokers: 3,
    hosts: 'webhooks',
    minutes: 1,
    faults: 20,
    found: 'a coordinator that had stood still told a group an older offset',
  },
]
