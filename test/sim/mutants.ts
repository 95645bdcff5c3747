import { edit, type Mutant } from '../faults/mutants.ts'

/** A mutant, and the runs that detect it soonest. */
export interface SimMutant extends Mutant {
  /** The options of `npm run sim` that concentrate a run on the fault that exposes the mutant. */
  readonly args: readonly string[]
  /** A seed whose run detected the mutant when this entry was last updated. */
  readonly seed: number
  /** The violation that the mutant must cause. Default: any violation. */
  readonly symptom?: RegExp
  /** Whether `--known`, and therefore CI, checks this mutant. Most seeds must detect it within a few seconds. */
  readonly isQuick?: boolean
}

/** Disables the broker's assertions, so that only a violated guarantee can reveal a mutant. */
const UNWATCHED = edit('src/base/assert.js', 'if (!condition)', 'if (false)')

/** Options that a mutant starts from: three brokers with producers and consumers only. */
const PLAIN = { brokers: 3, hosts: 'none', workloads: 'none', disks: 'none', episode: 'none' }

function mutant(
  name: string,
  run: Pick<SimMutant, 'seed' | 'symptom' | 'isQuick'> & {
    readonly options: Record<string, string | number>
  },
  ...edits: Mutant['edits']
): SimMutant {
  const { options, ...rest } = run
  const args = Object.entries({ ...PLAIN, ...options }).flatMap(([option, value]) => [
    `--${option}`,
    `${value}`,
  ])
  return { name, args, ...rest, edits: [UNWATCHED, ...edits] }
}

const HELD = 'const held = this.#log.held();'
const WRITTEN = 'const held = { ...this.#log.held(), offset: this.#log.endOffset };'

/** Each takes out one rule that several brokers keep together, so that only a whole cluster shows what it is for. */
export const SIM_MUTANTS: readonly SimMutant[] = [
  mutant(
    'what is written counts as committed before most disks have synced it',
    { seed: 1, options: { only: 'in vain,power cut of all', minutes: 0.5, faults: 12 } },
    edit('src/raft/following.js', HELD, WRITTEN),
    edit('src/raft/leadership.js', HELD, WRITTEN),
  ),
  mutant(
    'producers are remembered by batches that were cut off the log',
    { seed: 1, options: { only: 'isolate,cut one way', workloads: 'transactions' } },
    edit('src/storage/log/log-replica.js', 'await this.#restore();', ''),
  ),
  mutant(
    'who has led answers as if it still did',
    { seed: 1, options: { only: 'suspension', workloads: 'groups' } },
    edit('src/raft/beats/heartbeats.js', 'this.#proofs.ask(led, callback);', 'callback(true);'),
  ),
  mutant(
    'a coordinator answers without asking anybody where it has nothing to write',
    { seed: 1, options: { only: 'suspension', workloads: 'groups' } },
    edit('src/machine/answers.js', 'endOffset <= asked.takenAtOffset', 'false'),
  ),
  mutant(
    'a new coordinator does not go on with transactions that were decided',
    { seed: 2, options: { only: 'kill,isolate,slow', workloads: 'transactions' } },
    edit(
      'src/broker/coordinator/transactions/transaction-machine.js',
      'this.#unconfirmed.add(transactionalId);\n            if (isDecided(record))',
      'this.#unconfirmed.add(transactionalId);\n            if (false)',
    ),
  ),
  mutant(
    'how far a topic is counted is written in another batch than the counters',
    { seed: 1, options: { only: 'kill', hosts: 'counters' } },
    edit('src/machine/system/machine-shell.js', 'if (hasEvents || isNoted())', 'if (isNoted())'),
  ),
  mutant(
    'consumers read what most replicas may not have yet',
    { seed: 2, options: { only: 'cut one way' } },
    edit('src/broker/partition/partition.js', ': this.replica.readEnd(isolation);', ': this.log.endOffset;'),
  ),
  mutant(
    'a batch is not known when it comes again',
    { seed: 1, options: { only: 'isolate' } },
    edit('src/storage/producers/producer-state.js', 'if (duplicate !== null)', 'if (false)'),
  ),
  mutant(
    'what a disk has changed is not brought back from others',
    { seed: 1, options: { only: 'rots', disks: 'damage' } },
    edit('src/broker/partition/scrubber.js', 'this.#healer.add(partition, segment);', ''),
  ),
  mutant(
    'a schedule runs again for times that a wrong clock has shown',
    { seed: 1, options: { only: 'wall clock', hosts: 'schedules' } },
    edit('src/extensions/scheduler/ran-times.js', 'isIn(times, nextMs))', 'false)'),
  ),
  mutant(
    'a replica is deleted as soon as its move is called off',
    { seed: 4, options: { only: 'called off' } },
    edit('src/broker/metadata/partition-image.js', ', ...learners]', ']'),
  ),
  mutant(
    'a replica that has gone tells of a later one that nobody leads',
    { seed: 1, options: { only: 'there and back' } },
    edit('src/broker/cluster/partition-reports.js', 'known.leaderEpoch > epoch', 'false'),
  ),
  mutant(
    'a webhook is told to be behind what is under way to it',
    { seed: 1, options: { only: 'kill', hosts: 'webhooks' } },
    edit('src/extensions/webhooks/delivery/track.js', 'next = offset;', ''),
  ),
  mutant(
    'brokers go on to commit while a cut is taken',
    { seed: 1, options: { only: 'handing over', workloads: 'snapshots' } },
    edit('src/broker/cluster/replication.js', 'return this.#uncommitted === null;', 'return true;'),
  ),
  mutant(
    'a topic that is missing from stale metadata counts as deleted',
    {
      seed: 1,
      options: { episode: 'link-down', workloads: 'transactions', minutes: 0 },
      symptom: /reading a transaction/,
      isQuick: true,
    },
    edit('src/broker/metadata/read-barrier.js', 'if (this.#catchUp === null)', 'if (true)'),
  ),
  mutant(
    'a follower skips tombstones that the leader has purged',
    {
      seed: 1,
      options: { workloads: 'compaction', episode: 'broker-down', minutes: 0 },
      symptom: /table(-0)?:/,
      isQuick: true,
    },
    edit('src/broker/partition/purge-guard.js', 'purged.endOffset <= log.endOffset', 'true'),
  ),
  mutant(
    'DeleteRecords is acknowledged before a quorum has the new log start',
    { seed: 5, options: { only: 'deletion of records', minutes: 0.5 }, symptom: /were deleted/ },
    edit('src/broker/partition/leader-log-start.js', 'this.#replicatedOffset(scope) >= startOffset', 'true'),
  ),
  mutant(
    'a broker that starts with a wrong clock applies retention by it',
    { seed: 1, options: { only: 'wrong clock,handing over' }, symptom: /not there any more|out of range/ },
    edit(
      'src/broker/assembly/broker.js',
      'environment: clock.environment',
      'environment: unchecked.environment',
    ),
  ),
  mutant(
    'a damaged transaction index is trusted',
    {
      seed: 2,
      options: { workloads: 'transactions', only: 'derived files', minutes: 0.6, faults: 10 },
      symptom: /serves|is aborted/,
      isQuick: true,
    },
    edit('src/storage/log/transaction-index.js', 'verifiedEnd = Math.min(verifiedEnd, baseOffset);', ';'),
  ),
  mutant(
    'a lost segment goes unnoticed',
    { seed: 2, options: { workloads: 'compaction', disks: 'damage', only: 'damaged records', faults: 10 } },
    edit('src/storage/log/segment.js', 'this.missingFrom = found.endOffset;', ';'),
  ),
  mutant(
    'brokers do not relay around a failed link',
    { seed: 1, options: { episode: 'link-down', minutes: 0 }, symptom: /link-down: /, isQuick: true },
    edit('src/broker/peers/peer-table.js', 'other !== node && this.relayPairOf(other) !== null', 'false'),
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
      'src/broker/cluster/address-discovery.js',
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
      isQuick: true,
    },
    edit(
      'src/storage/log/log-marks.js',
      'this.#group.marks.dropEmptyTerms(this.#group.marks.last().startOffset);',
      '',
    ),
  ),
  mutant(
    'each leadership leaks its state machine',
    { seed: 1, options: { episode: 'elections', minutes: 0 }, symptom: /state machines remain/ },
    edit('src/broker/partition/machine-partition.js', 'unsubscribe();', ';'),
  ),
]
