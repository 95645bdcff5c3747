import { edit, type Mutant } from '../faults/mutants.ts'
import type { HostedSystem } from './broker-host.ts'

/** A mutant, and the worlds that show it soonest. */
interface SimMutant extends Mutant {
  /** They have only faults whose name has this. */
  readonly only?: string
  readonly hosts?: HostedSystem
}

/** The broker watches itself too: without that only broken promises tell of a mutant. */
const UNWATCHED = edit('src/base/assert.js', 'if (!condition)', 'if (false)')

const mutant = (name: string, ...edits: Mutant['edits']): SimMutant => ({
  name,
  edits: [UNWATCHED, ...edits],
})

const HELD = 'const held = this.#log.held();'
const WRITTEN = 'const held = { ...this.#log.held(), offset: this.#log.endOffset };'

/** Each takes out one rule that several brokers keep together, so that only a whole cluster shows what it is for. */
export const SIM_MUTANTS: readonly SimMutant[] = [
  mutant(
    'what is written counts as committed before most disks have synced it',
    edit('src/raft/following.js', HELD, WRITTEN),
    edit('src/raft/leadership.js', HELD, WRITTEN),
  ),
  mutant(
    'producers are remembered by batches that were cut off the log',
    edit('src/storage/log/log-replica.js', 'await this.#restore();', ''),
  ),
  {
    ...mutant(
      'who has led answers as if it still did',
      edit('src/raft/beats/heartbeats.js', 'this.#proofs.ask(led, callback);', 'callback(true);'),
    ),
    only: 'suspension',
  },
  {
    ...mutant(
      'a coordinator answers without asking anybody where it has nothing to write',
      edit('src/machine/answers.js', 'endOffset <= asked.takenAtOffset', 'false'),
    ),
    only: 'suspension',
  },
  mutant(
    'a new coordinator does not go on with transactions that were decided',
    edit(
      'src/broker/coordinator/transactions/transaction-machine.js',
      'of this.#records)\n            if (isDecided(record))',
      'of this.#records)\n            if (false)',
    ),
  ),
  {
    ...mutant(
      'how far a topic is counted is written in another batch than the counters',
      edit('src/machine/system/machine-shell.js', 'if (hasEvents || isNoted())', 'if (isNoted())'),
    ),
    only: 'kill',
    hosts: 'counters',
  },
  {
    ...mutant(
      'consumers read what most replicas may not have yet',
      edit(
        'src/broker/partition/partition.js',
        'const end = this.replica.readEnd(isolation);',
        'const end = this.log.endOffset;',
      ),
    ),
    only: 'cut one way',
  },
  {
    ...mutant(
      'a batch is not known when it comes again',
      edit('src/storage/producers/producer-state.js', 'if (duplicate !== null)', 'if (false)'),
    ),
    only: 'isolate',
  },
  {
    ...mutant(
      'what a disk has changed is not brought back from others',
      edit('src/broker/partition/scrubber.js', 'this.#healer.add(partition, segment);', ''),
    ),
    only: 'rots',
  },
  {
    ...mutant(
      'a schedule runs again for times that a wrong clock has shown',
      edit('src/extensions/scheduler/ran-times.js', 'isIn(times, nextMs))', 'false)'),
    ),
    only: 'wall clock',
    hosts: 'schedules',
  },
  {
    ...mutant(
      'a replica is deleted as soon as its move is called off',
      edit('src/broker/metadata/partition-image.js', ', ...learners]', ']'),
    ),
    only: 'called off',
  },
  {
    ...mutant(
      'a replica that has gone tells of a later one that nobody leads',
      edit('src/broker/cluster/partition-reports.js', 'known.leaderEpoch > epoch', 'false'),
    ),
    only: 'there and back',
  },
  mutant(
    'a webhook is told to be behind what is under way to it',
    edit('src/extensions/webhooks/delivery/track.js', 'next = offset;', ''),
  ),
  mutant(
    'brokers go on to commit while a cut is taken',
    edit('src/broker/cluster/replication.js', 'return this.#uncommitted === null;', 'return true;'),
  ),
]
