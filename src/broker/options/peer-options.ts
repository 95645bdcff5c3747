import { boolean, int, list, long, millraceOnly, password, string } from '../../base/options.ts'
import { NO_LISTENER, validateHostAndPort } from './host-and-port.ts'
import { ignored } from './ignored-option-reasons.ts'

/** The options with which a broker can name the other brokers of its cluster. */
export const SEED_OPTIONS = ['peer.join', 'peer.initial.brokers', 'none'] as const
export type SeedOption = (typeof SEED_OPTIONS)[number]

/** The broker options for inter-broker connections, cluster formation and feature activation. */
export const peerOptions = millraceOnly({
  'peer.listener': string(
    null,
    'HOST:PORT that this broker listens on for other brokers (Raft traffic). Port 0 picks a free port, and :PORT binds all interfaces. When unset or none, the broker runs standalone.',
    { check: (text) => (text === NO_LISTENER ? null : validateHostAndPort(text)), scope: 'broker' },
  ),
  'peer.advertised.listener': string(
    null,
    'HOST:PORT advertised to other brokers, if it differs from peer.listener.',
    { check: validateHostAndPort, scope: 'broker' },
  ),
  'peer.join': list(
    null,
    'The peer.listener addresses (HOST:PORT) of one or more brokers in an existing cluster. A broker with an empty data directory joins that cluster. A member uses the addresses to find brokers whose addresses have changed.',
    { scope: 'broker' },
  ),
  'peer.initial.brokers': list(
    null,
    'The peer.listener addresses (HOST:PORT) of all brokers of a new cluster. Use the same list on each broker. The first broker in the list creates the cluster once all are reachable, unless one of them is already in a cluster. After a broker has joined, it uses the list only to find brokers whose addresses have changed.',
    { scope: 'broker' },
  ),
  // Any interval in this range is at most half of any timeout, so brokers can disagree during a rolling restart.
  'raft.heartbeat.interval.ms': int(
    '100',
    'Interval between the Raft heartbeats that this broker sends to other brokers, in milliseconds.',
    { min: 20, max: 250 },
  ),
  'raft.election.timeout.ms': int(
    '1000',
    'Time without a heartbeat after which a follower may start a leader election, and after which a leader without a quorum steps down, in milliseconds. A failover takes up to twice as long. Must be at least five times raft.heartbeat.interval.ms.',
    { min: 500, max: 5000 },
  ),
  'metadata.voters.max': int(
    '5',
    'Maximum number of brokers that vote in the metadata quorum. The controller chooses an odd number of voters, spread over racks and at most one per host. It chooses fewer than the maximum if one rack would otherwise hold a majority.',
    { dynamic: true, min: 3, max: 9 },
  ),
  ...ignored('only an operator finalizes an upgrade', {
    'features.auto.activation': boolean('false', 'Finalizes new feature levels automatically.', {
      dynamic: true,
    }),
    'features.auto.activation.delay.ms': long(
      '86400000',
      'Time before new feature levels are finalized automatically, in milliseconds.',
      { dynamic: true, min: 0 },
    ),
  }),
  'clock.hold.ms': long(
    '86400000',
    'Time for which a single broker ignores a backward step of its system clock, so that no delay or window ends early, in milliseconds. Set to 0 to accept the step.',
    { dynamic: true, min: 0 },
  ),
  'peer.secret': password(
    null,
    'A long random secret that all brokers of a cluster share to authenticate each other. It does not encrypt traffic.',
    { scope: 'broker' },
  ),
})
