import { type Edit, edit, type Mutant } from '../../harness/mutant.ts'
import { GROUP_MUTANTS } from './group-protocols/mutants.ts'
import { JOB_MUTANTS } from './job-mutants.ts'

/** A mutant, and the runs that detect it soonest. */
export interface SimMutant extends Mutant {
  /**
   * The options of `npm run harness -- cluster` that concentrate a run on the fault that exposes the mutant.
   */
  readonly args: readonly string[]
  /** A seed whose run detected the mutant when this entry was last updated. */
  readonly seed: number
  /** The violation that the mutant must cause. Default: any violation. */
  readonly symptom?: RegExp
}

/** Disables the broker's assertions, so that only a violated guarantee can reveal a mutant. */
const DISABLE_ASSERTIONS = edit('src/base/assert.js', 'if (!condition)', 'if (false)')

/** Options that a mutant starts from: three brokers with producers and consumers only. */
const BASE_OPTIONS = { brokers: 3, hosts: 'none', workloads: 'none', disks: 'none', episode: 'none' }

function mutant(
  name: string,
  run: Pick<SimMutant, 'seed' | 'symptom'> & {
    readonly options: Record<string, string | number | true>
  },
  ...edits: readonly Edit[]
): SimMutant {
  const { options, ...rest } = run
  const args = Object.entries<string | number | true>({ ...BASE_OPTIONS, ...options }).flatMap(
    ([option, value]) => (value === true ? [`--${option}`] : [`--${option}`, `${value}`]),
  )
  return { name, args, ...rest, edits: [DISABLE_ASSERTIONS, ...edits] }
}

const DURABLE_POSITION = 'const durable = this.#log.durablePosition();'
const WRITTEN_POSITION = 'const durable = { ...this.#log.durablePosition(), offset: this.#log.endOffset };'

/** Each mutant removes a rule that spans several brokers, so only a full cluster can detect it. */
export const SIM_MUTANTS: readonly SimMutant[] = [
  mutant(
    'records are committed before a majority has synced them',
    { seed: 1, options: { only: 'stalled,power loss on all', minutes: 0.5, faults: 12 } },
    edit('src/raft/follower-state.js', DURABLE_POSITION, WRITTEN_POSITION),
    edit('src/raft/leader-state.js', DURABLE_POSITION, WRITTEN_POSITION),
  ),
  mutant(
    'an empty data directory takes over a broker ID without approval',
    { seed: 1, symptom: /an empty data directory served/, options: { only: 'empty data', faults: 3 } },
    edit(
      'src/broker/metadata/planning/broker-replacement.js',
      'if (isTakeoverIntended(command, holder, image))',
      'if (true)',
    ),
  ),
  mutant(
    'an old data directory locks out its replacement',
    { seed: 1, options: { only: 'old data', disks: 'loss' } },
    edit('src/broker/peers/hello.js', 'context.isObsolete?.(remote) !== true', 'true'),
    edit(
      'src/broker/peers/peer-network.js',
      'if (!peer?.pair)',
      "if (peer?.incarnations.slice(0, -1).includes(incarnation)) throw new PeerRejectedError('outdated', ''); if (!peer?.pair)",
    ),
  ),
  mutant(
    'producer state is not rebuilt after a truncation',
    {
      seed: 122,
      options: { only: 'isolate,isolation of new,election', faults: 40, workloads: 'transactions' },
    },
    edit('src/storage/log/log-replica.js', 'await this.#restoreState();', ''),
  ),
  mutant(
    'a deposed leader confirms its leadership',
    { seed: 1, options: { only: 'suspension', workloads: 'groups' } },
    edit(
      'src/raft/heartbeats/heartbeat-manager.js',
      'this.#readIndexQueue.add(quorum, callback);',
      'callback(true);',
    ),
  ),
  mutant(
    'a coordinator serves reads without confirming its leadership',
    { seed: 1, options: { only: 'suspension', workloads: 'groups' } },
    edit('src/state-machine/pending-requests.js', 'endOffset <= request.acceptedAtOffset', 'false'),
  ),
  mutant(
    'a new coordinator does not complete prepared transactions',
    { seed: 2, options: { only: 'kill,isolate,slow', workloads: 'transactions' } },
    edit(
      'src/broker/coordinator/transactions/transaction-machine.js',
      'this.#idsNeedingBarrier.add(transactionalId);\n            if (isPrepared(record))',
      'this.#idsNeedingBarrier.add(transactionalId);\n            if (false)',
    ),
  ),
  mutant(
    'counters and their source position are written in different batches',
    { seed: 1, options: { only: 'kill', hosts: 'counters' } },
    edit(
      'src/state-machine/service/input/input-decisions.js',
      'const hasChanges = outcome.events.length + outcome.timers.length > 0',
      'const hasChanges = false',
    ),
  ),
  mutant(
    'consumers read beyond the high watermark',
    { seed: 2, options: { only: 'one-way partition' } },
    edit('src/broker/partition/partition.js', ': this.replica.readEnd(isolation);', ': this.log.endOffset;'),
  ),
  mutant(
    'a duplicate batch is not detected',
    { seed: 1, options: { only: 'isolate' } },
    edit('src/storage/producers/producer-state-manager.js', 'if (duplicate !== null)', 'if (false)'),
  ),
  mutant(
    'a corrupt segment is not repaired from other replicas',
    { seed: 1, options: { only: 'bit rot', disks: 'damage' } },
    edit('src/broker/partition/scrubber.js', 'this.#options.repairer.add(partition, segment);', ''),
  ),
  mutant(
    'a schedule repeats its run IDs after a clock correction',
    { seed: 1, options: { only: 'wall clock', hosts: 'schedules' } },
    edit('src/extensions/scheduler/state/runs/run-starter.js', ' + suffix', ''),
  ),
  mutant(
    'a broker trusts a clock that is behind the time that it stored',
    { seed: 1, options: { only: 'clock behind', hosts: 'jobs' } },
    edit('src/broker/cluster/cluster-clock.js', 'await file.read()', 'null'),
  ),
  mutant(
    'a replica is deleted as soon as its reassignment is cancelled',
    { seed: 4, options: { only: 'cancelled move' } },
    edit('src/broker/metadata/partition-image.js', ', ...learners]', ']'),
  ),
  mutant(
    'a removed replica reports a newer epoch as leaderless',
    { seed: 1, options: { only: 'round-trip move' } },
    edit('src/broker/cluster/partition-reporter.js', 'image.leaderEpoch > epoch', 'false'),
  ),
  mutant(
    'webhook progress is committed past deliveries in flight',
    { seed: 1, options: { only: 'kill', hosts: 'webhooks' } },
    edit('src/extensions/webhooks/worker/partition-progress.js', 'nextOffset = offset;', ''),
  ),
  mutant(
    'brokers keep committing during a cluster snapshot',
    { seed: 1, options: { only: 'leadership transfer', workloads: 'snapshots' } },
    edit(
      'src/broker/cluster/replication-transport.js',
      'return this.#pausedLeaders === null;',
      'return true;',
    ),
  ),
  mutant(
    'a topic that is missing from stale metadata counts as deleted',
    {
      seed: 1,
      options: { episode: 'link-down', workloads: 'transactions', minutes: 0 },
      symptom: /reading a transaction/,
    },
    edit('src/broker/metadata/read-barrier.js', 'if (this.#catchUp === null)', 'if (true)'),
  ),
  mutant(
    'a follower skips tombstones that the leader has purged',
    {
      seed: 1,
      options: { workloads: 'compaction', episode: 'broker-down', minutes: 0 },
      symptom: /table(-0)?:/,
    },
    edit('src/broker/partition/tombstone-purge-guard.js', 'purged.endOffset <= log.endOffset', 'true'),
  ),
  mutant(
    'DeleteRecords is acknowledged before a quorum has the new log start',
    { seed: 5, options: { only: 'deletion of records', minutes: 0.5 }, symptom: /were deleted/ },
    edit('src/broker/partition/leader-log-start.js', 'this.#replicatedOffset(scope) >= startOffset', 'true'),
  ),
  mutant(
    'a broker that starts with a wrong clock applies retention by it',
    {
      seed: 3,
      options: { only: 'wrong clock,leadership transfer' },
      symptom: /is no longer in the log|out of range/,
    },
    edit('src/broker/startup/broker.js', 'environment: clock.environment', 'environment: input.environment'),
  ),
  mutant(
    'a damaged transaction index is trusted',
    {
      seed: 2,
      options: { workloads: 'transactions', only: 'derived files', minutes: 0.6, faults: 10 },
      symptom: /serves|is aborted/,
    },
    edit('src/storage/log/transaction-index.js', 'verifiedEnd = Math.min(verifiedEnd, baseOffset);', ';'),
  ),
  mutant(
    'a lost segment goes unnoticed',
    { seed: 2, options: { workloads: 'compaction', disks: 'damage', only: 'damaged records', faults: 10 } },
    edit('src/storage/log/segment.js', 'this.missingFrom = scanned.endOffset;', ';'),
  ),
  mutant(
    'brokers do not relay around a failed link',
    { seed: 1, options: { episode: 'link-down', minutes: 0 }, symptom: /link-down: / },
    edit('src/broker/peers/peer-network.js', 'id !== node && this.#relayPairOf(id) !== null', 'false'),
  ),
  mutant(
    'the metadata voters ignore racks',
    { seed: 2, options: { brokers: 4, episode: 'rack-down', minutes: 0 }, symptom: /rack-down: / },
    edit(
      'src/broker/metadata/metadata-voters.js',
      'brokers.get(nodeOfReplica(id))?.rack ?? nodeOfReplica(id)',
      'nodeOfReplica(id)',
    ),
  ),
  mutant(
    'brokers at new addresses do not discover each other',
    { seed: 1, options: { only: 'changed addresses', minutes: 0.3, faults: 4 } },
    edit(
      'src/broker/cluster/membership/address-discovery.js',
      'brokers.size === 0 || brokers.has(id)',
      'brokers.has(id)',
    ),
  ),
  mutant(
    'an idle partition keeps the mark of every election',
    {
      seed: 1,
      options: { episode: 'elections', minutes: 0 },
      symptom: /marks of an idle partition/,
    },
    edit(
      'src/storage/log/term-mark-writer.js',
      'this.#group.marks.dropEmptyTerms(this.#group.marks.last().startOffset);',
      '',
    ),
  ),
  mutant(
    'each leadership leaks its state machine',
    { seed: 1, options: { episode: 'elections', minutes: 0 }, symptom: /state machines remain/ },
    edit('src/broker/partition/state-machine-partition.js', 'unsubscribe();', ';'),
  ),
  ...JOB_MUTANTS.map(({ name, symptom, edits }) =>
    mutant(
      name,
      {
        seed: 1,
        symptom,
        options: { hosts: 'jobs', only: 'kill', minutes: 0.5, faults: 6 },
      },
      ...edits,
    ),
  ),
  mutant(
    'archive: local retention ignores the end of the archive',
    {
      seed: 1,
      symptom: /no longer in the log|out of range|reading data|unreadable/,
      options: { tiered: true, only: 'archive outage', minutes: 0.5 },
    },
    edit('src/broker/archive/tiered-log.js', 'await this.#verify(leader, localEnd)', 'localEnd'),
  ),
  mutant(
    'archive: a missing object is reported as out of range',
    { seed: 1, symptom: /now out of range/, options: { tiered: true, only: 'archive loses', minutes: 0.5 } },
    edit(
      'src/broker/archive/tiered-log.js',
      'failedRead(ERROR_CODES.KAFKA_STORAGE_ERROR)',
      "failedRead(error.kind === 'missing' ? undefined : ERROR_CODES.KAFKA_STORAGE_ERROR)",
    ),
  ),
  mutant(
    'archive: the last object of a deleted topic is left behind',
    {
      seed: 1,
      symptom: /unaccounted/,
      options: { tiered: true, workloads: 'topics', only: 'archive outage', minutes: 0.5, faults: 2 },
    },
    edit('src/broker/archive/archive-cleaner.js', 'for (const object of newest)', 'for (const object of [])'),
  ),
  ...GROUP_MUTANTS.map(({ name, workload, symptom, edits }) =>
    mutant(
      name,
      { seed: 1, symptom, options: { workloads: workload, only: 'kill,election', minutes: 0.5, faults: 6 } },
      ...edits,
    ),
  ),
  mutant(
    'groups: a leader relies on the notice that a share group was reset',
    {
      seed: 1,
      symptom: /was reset to/,
      options: { workloads: 'share-group', only: 'lost notices', minutes: 0.5 },
    },
    edit('src/broker/share/share-fetch.js', 'await state.partitions.validate(session)', 'null'),
  ),
]
