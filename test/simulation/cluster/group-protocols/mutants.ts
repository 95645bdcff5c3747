import { edit, type Mutant } from '../../../harness/mutant.ts'

/** A bug in the group protocols that both the cluster simulator and the crash harness must detect. */
export interface GroupMutant extends Mutant {
  /** The simulator's workload that exposes the bug. The crash harness runs all of them. */
  readonly workload: 'consumer-group' | 'share-group' | 'dead-letters'
  /** The violation that the bug must cause. */
  readonly symptom: RegExp
}

const WINDOW = 'src/broker/share/share-window.js'

/** At least one mutant for each guarantee of consumer groups and share groups. */
export const GROUP_MUTANTS: readonly GroupMutant[] = [
  {
    name: 'groups: a partition is assigned before its owner has revoked it',
    workload: 'consumer-group',
    symptom: /owned by two members/,
    edits: [
      edit(
        'src/broker/coordinator/groups/heartbeat/reconciliation.js',
        'input.isFree(key, partition)',
        'true',
      ),
    ],
  },
  {
    name: 'groups: a heartbeat during a failover gets a fatal error',
    workload: 'consumer-group',
    symptom: /Heartbeat.* REQUEST_TIMED_OUT, which clients do not retry/,
    edits: [edit('src/broker/api/groups/heartbeat-groups.js', 'coordinatorErrorCode(result.rejected)', '7')],
  },
  {
    name: 'groups: the first lock on a record does not exclude other consumers',
    workload: 'share-group',
    symptom: /held by two consumers/,
    edits: [
      edit(WINDOW, 'run.deadlineMs === NEVER', '(run.deadlineMs === NEVER || run.deliveryCount === 1)'),
    ],
  },
  {
    name: 'groups: a new leader forgets the acknowledgements after the start offset',
    workload: 'share-group',
    symptom: /delivered after it was (accepted|rejected)/,
    edits: [edit(WINDOW, 'deliveryCount] of stored)', 'deliveryCount] of [])')],
  },
  {
    name: 'groups: a new leader skips the records that were locked',
    workload: 'share-group',
    symptom: /lost a record/,
    edits: [
      edit(
        WINDOW,
        'this.#extendTo(firstOffset);',
        'if (firstOffset > this.endOffset) this.#runs.push({ ...createRun(this.endOffset, firstOffset), state: archived });',
      ),
    ],
  },
  {
    name: 'groups: a record at the delivery limit gets no dead letter',
    workload: 'dead-letters',
    symptom: /lost a record/,
    edits: [edit(WINDOW, 'available : exhausted', 'available : archived')],
  },
  {
    name: 'groups: a dead letter is not atomic with archiving its record',
    workload: 'dead-letters',
    symptom: /dead-lettered twice/,
    edits: [
      edit(
        'src/broker/share/share-partition.js',
        'await this.#write(runs, letters)',
        'await this.#write([], letters) && (await sleep(this.#options.environment, 1000), await this.#write(runs))',
      ),
    ],
  },
]
