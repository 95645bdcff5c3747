import { isDeepStrictEqual } from 'node:util'
import { AssertionError } from '../../src/base/assert.ts'
import type { QueueSettings } from '../../src/extensions/jobs/queue-settings.ts'
import { JOB_ACTIONS, JOB_STATES, type JobReport } from '../../src/extensions/jobs/state/job-commands.ts'
import type { JobDecision } from '../../src/extensions/jobs/state/job-decision.ts'
import { JobMachine } from '../../src/extensions/jobs/state/job-machine.ts'
import type { QueueEvent } from '../../src/extensions/jobs/state/queue-store.ts'
import { encodeBatch } from '../../src/protocol/records.ts'
import { visitEventBatch } from '../../src/state-machine/log-replay.ts'
import type { PartitionMemory } from '../../src/state-machine/service/memory-budget.ts'
import { messagePackCodec } from '../../src/state-machine/service/message-pack-codec.ts'
import { fakeServiceContext } from '../support/fakes/service-context.ts'
import { limitedMemory } from '../support/fakes/service-memory-budget.ts'
import { mutated } from './mutate-bytes.ts'
import type { Random } from './random.ts'
import { type FuzzTarget, invariant } from './target.ts'

type Command = Parameters<JobMachine['decide']>[0]

const QUEUES = ['a', 'b']
/** More events than a checkpoint of any generated log can contain. */
const CHECKPOINT_EVENTS_MAX = 1_000

const codec = messagePackCodec<QueueEvent>()

/**
 * Runs random job commands during a checkpoint, and replays the log from the checkpoint's start. An intact log
 * must restore the same jobs. A mutated one may be rejected, but not with an assertion error.
 */
export const jobLogs: FuzzTarget = {
  name: 'job logs',
  weight: 1,
  run(random, inputs) {
    const leader = new RandomLeader(random)
    leader.runCommands(random.below(40))
    leader.log.length = 0
    for (const event of checkpointOf(leader.replica.machine)) {
      leader.log.push(event)
      leader.runCommands(random.below(6))
    }
    leader.settle()
    if (leader.log.length === 0) return 'empty log'
    const mutatedIndex = random.chance(0.5) ? random.below(leader.log.length) : null
    const records = leader.log.map((event, index) => {
      const { key, value } = codec.encode(event)
      return { key, value: index === mutatedIndex ? mutated(random, value!) : value }
    })
    const batch = encodeBatch({ records })
    inputs.set('batch', batch)
    const follower = createReplica()
    try {
      visitEventBatch(batch, codec, follower.machine)
      Array.from(checkpointOf(follower.machine))
      const isSame = isDeepStrictEqual(stateOf(follower), stateOf(leader.replica))
      invariant(isSame || mutatedIndex !== null, 'a replay must restore the same jobs')
      return isSame ? 'same jobs restored' : 'mutated log applied'
    } catch (error) {
      const { name } = error as Error
      if (mutatedIndex === null || error instanceof AssertionError || name === 'InvariantViolation')
        throw error
      return `log rejected: ${name}`
    }
  },
}

/** A job machine that receives random job commands. */
class RandomLeader {
  readonly replica = createReplica()
  readonly log: QueueEvent[] = []
  readonly #random: Random
  /** Every job so far, again for each of its leases. Many of the tokens are stale. */
  readonly #known = [{ queue: 'a', id: 'unknown', token: 0 }]
  /** The timers that end the waits of takes. A waiting worker exists only on the leader. */
  readonly #waitTimeouts: Command[] = []
  #wallMs = 0

  constructor(random: Random) {
    this.#random = random
    for (const queue of QUEUES) this.#run(queue, { kind: 'put-queue', queue, settings: this.#settings() })
  }

  runCommands(count: number): void {
    for (let left = count; left > 0; left--) {
      // After a longer pause, the next sweep finds leases that have expired or timed out.
      this.#wallMs += 1 + this.#random.below(this.#random.chance(0.15) ? 1_500 : 50)
      const job = this.#known.at(-1 - this.#random.length(this.#known.length))!
      const queue = this.#random.chance(0.8) ? job.queue : this.#random.pick(QUEUES)
      this.#run(queue, this.#commandOf(queue, job))
    }
  }

  #run(queue: string, command: Command): void {
    const { machine } = this.replica
    const context = { ...fakeServiceContext(this.#wallMs), monotonicMs: this.#wallMs }
    let step: JobDecision | undefined = machine.decide(command, 0, context)
    for (; step !== undefined; step = step.next?.()) {
      for (const event of step.events) machine.apply(event)
      this.log.push(...step.events)
      for (const timer of step.timers ?? [])
        if (timer.delayMs !== null && timer.command.kind === 'wait-timeout')
          this.#waitTimeouts.push(timer.command)
      for (const { reply } of step.replies ?? []) {
        if (reply.kind === 'enqueued') this.#known.push(...reply.ids.map((id) => ({ queue, id, token: 0 })))
        if (reply.kind === 'polled') this.#known.push(...reply.jobs.map((job) => ({ queue, ...job })))
      }
    }
  }

  /** Ends all waits, and sweeps the queues until no background work is left. */
  settle(): void {
    for (const command of this.#waitTimeouts.splice(0)) this.#run('', command)
    for (let length = -1; length < this.log.length; ) {
      length = this.log.length
      for (const queue of QUEUES) this.#run(queue, { kind: 'sweep', queue })
    }
  }

  #commandOf(queue: string, { id, token }: Pick<JobReport, 'id' | 'token'>): Command {
    const random = this.#random
    if (random.chance(0.02)) return { kind: 'delete-queue', queue }
    if (random.chance(0.05)) return { kind: 'pause-queue', queue, isPaused: random.chance(0.4) }
    const jobs = Array.from({ length: 1 + random.below(4) }, (_, index) => ({
      payload: '1',
      priority: random.below(10) * 50 - 200,
      delayMs: random.length(300),
      deduplicationId: random.pick([undefined, undefined, 'x', 'y']),
      group: random.pick([undefined, 'ann', 'bob']),
      timeoutMs: random.pick([undefined, 100]),
      dependsOn: [id, `#${index - 1}`].filter((reference) => reference !== '#-1' && random.chance(0.3)),
      name: random.pick([undefined, 'mail', 'bill', 'scan']),
      retry: random.pick([undefined, { attempts: 2 }, { stalls: 0 }]),
      ...(random.chance(0.3) && { debounces: true, deduplicationId: 'x', dependsOn: [] }),
    }))
    const reports = Array.from({ length: random.below(3) }, (): JobReport => {
      const action = random.pick(['renew', 'complete', 'fail', 'release', 'abandon'] as const)
      const progress = random.chance(0.3) && { progress: 50, log: 'line' }
      return { id, token, action, result: '2', delayMs: random.length(300), ...progress }
    })
    const owner = `take-${this.#wallMs}`
    const take = {
      id: owner,
      owner,
      retryId: `${random.below(5)}`,
      leaseMs: random.pick([1_000, 3_000]),
      countMax: 2,
      waitMs: 0,
    }
    const action = random.pick(JOB_ACTIONS)
    const ids = [...new Set(this.#known.slice(-5).map(({ id }) => id))]
    return random.pick<Command>([
      { kind: 'put-queue', queue, settings: this.#settings() },
      { kind: 'enqueue', queue, jobs },
      { kind: 'enqueue', queue, jobs },
      { kind: 'poll', queue, reports, take },
      { kind: 'poll', queue, reports, take },
      { kind: 'poll', queue, reports },
      random.chance(0.7)
        ? { kind: 'change-job', action, queue, id }
        : {
            kind: 'change-jobs',
            end: 2 ** 46,
            action,
            queue,
            ids,
            state: random.pick([undefined, ...JOB_STATES]),
            next: null,
          },
      { kind: 'sweep', queue },
      { kind: 'sweep', queue },
    ])
  }

  #settings(): QueueSettings {
    const random = this.#random
    const algorithm = random.pick(['sliding_window', 'fixed_window', 'token_bucket'] as const)
    const rate = { algorithm, limit: 2, window: '1s' }
    return {
      retry: { attempts: 1 + random.below(3), delay_ms: random.below(100), stalls: random.below(2) },
      retention_jobs: random.below(3),
      failed_retention_jobs: random.below(3),
      deduplication_window_ms: random.below(500),
      ...(random.chance(0.3) && { concurrency: 3 }),
      ...(random.chance(0.3) && { group_concurrency: 1 }),
      ...(random.chance(0.3) && { rate_limit: rate }),
      ...(random.chance(0.3) && { group_rate_limit: rate }),
    }
  }
}

/** A job machine and the memory that it charges. */
interface Replica {
  readonly machine: JobMachine
  readonly memory: PartitionMemory
}

function createReplica(): Replica {
  const memory = limitedMemory(2 ** 30)
  return { machine: new JobMachine({ add: () => {} }, 0, memory), memory }
}

function* checkpointOf(machine: JobMachine): Generator<QueueEvent, void, undefined> {
  let eventCount = 0
  for (const event of machine.checkpoint()) {
    invariant(++eventCount < CHECKPOINT_EVENTS_MAX, 'a checkpoint must be finite')
    yield event
  }
}

/** The charged bytes stand for what no query returns: dependencies, attempts and the usage of rate limits. */
function stateOf({ machine, memory }: Replica): unknown {
  const queues = QUEUES.map((queue) => [
    machine.query({ kind: 'show-queue', queue }, fakeServiceContext()),
    machine.query(
      { kind: 'list-jobs', queue, after: 0, before: 2 ** 46, limit: 1_000 },
      fakeServiceContext(),
    ),
  ])
  return { queues, memoryBytes: memory.state.usedBytes, diskBytes: memory.disk.usedBytes }
}
