import { isDeepStrictEqual } from 'node:util'
import { AssertionError } from '../../src/base/assert.ts'
import type { JobReport } from '../../src/extensions/jobs/state/job-commands.ts'
import type {
  SchedulerCommand,
  SchedulerDecision,
  SchedulerEvent,
} from '../../src/extensions/scheduler/state/commands.ts'
import { SchedulerMachine } from '../../src/extensions/scheduler/state/scheduler-machine.ts'
import { encodeBatch } from '../../src/protocol/records.ts'
import { visitEventBatch } from '../../src/state-machine/log-replay.ts'
import { messagePackCodec } from '../../src/state-machine/service/message-pack-codec.ts'
import { fakeServiceContext } from '../support/fakes/service-context.ts'
import { mutated } from './mutate-bytes.ts'
import type { Random } from './random.ts'
import { type FuzzTarget, invariant } from './target.ts'

const QUEUES = ['a', 'b']
/** More events than a checkpoint of any generated log can contain. */
const CHECKPOINT_EVENTS_MAX = 1_000

const codec = messagePackCodec<SchedulerEvent>()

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
    for (const event of checkpointOf(leader.machine)) {
      leader.log.push(event)
      leader.runCommands(random.below(6))
    }
    if (leader.log.length === 0) return 'empty log'
    const mutatedIndex = random.chance(0.5) ? random.below(leader.log.length) : null
    const records = leader.log.map((event, index) => {
      const { key, value } = codec.encode(event)
      return { key, value: index === mutatedIndex ? mutated(random, value!) : value }
    })
    const batch = encodeBatch({ records })
    inputs.set('batch', batch)
    const follower = createMachine()
    try {
      visitEventBatch(batch, codec, follower)
      Array.from(checkpointOf(follower))
      const isSame = isDeepStrictEqual(jobsOf(follower), jobsOf(leader.machine))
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

/** A scheduler that receives random job commands. */
class RandomLeader {
  readonly machine = createMachine()
  readonly log: SchedulerEvent[] = []
  readonly #random: Random
  /** Every job so far, again for each of its leases. Many of the tokens are stale. */
  readonly #known = [{ queue: 'a', id: 'unknown', token: 0 }]
  #wallMs = 0

  constructor(random: Random) {
    this.#random = random
    for (const queue of QUEUES) this.#run(queue, { kind: 'put-queue', queue, settings: {} })
  }

  runCommands(count: number): void {
    for (let left = count; left > 0; left--) {
      this.#wallMs += 1 + this.#random.below(50)
      const job = this.#known.at(-1 - this.#random.length(this.#known.length))!
      const queue = this.#random.chance(0.8) ? job.queue : this.#random.pick(QUEUES)
      this.#run(queue, this.#commandOf(queue, job))
    }
  }

  #run(queue: string, command: SchedulerCommand): void {
    let step: SchedulerDecision | undefined = this.machine.decide(
      command,
      0,
      fakeServiceContext(this.#wallMs),
    )
    for (; step !== undefined; step = step.next?.()) {
      for (const event of step.events) this.machine.apply(event)
      this.log.push(...step.events)
      for (const { reply } of step.replies ?? []) {
        if (reply.kind === 'enqueued') this.#known.push(...reply.ids.map((id) => ({ queue, id, token: 0 })))
        if (reply.kind === 'polled') this.#known.push(...reply.jobs.map((job) => ({ queue, ...job })))
      }
    }
  }

  #commandOf(queue: string, { id, token }: Pick<JobReport, 'id' | 'token'>): SchedulerCommand {
    const random = this.#random
    if (random.chance(0.02)) return { kind: 'delete-queue', queue }
    const settings = {
      retry: { attempts: 1 + random.below(3), delay_ms: random.below(100) },
      retention_jobs: random.below(3),
      deduplication_window_ms: random.below(500),
    }
    const jobs = Array.from({ length: 1 + random.below(4) }, () => ({
      payload: '1',
      priority: random.below(10),
      delayMs: random.length(300),
      deduplicationId: random.pick([undefined, 'x', 'y']),
    }))
    const reports = Array.from({ length: random.below(3) }, (): JobReport => {
      return { id, token, action: random.pick(['renew', 'complete', 'fail', 'release']), result: '2' }
    })
    const owner = `take-${this.#wallMs}`
    const take = { id: owner, owner, retryId: `${random.below(5)}`, leaseMs: 1_000, countMax: 2, waitMs: 0 }
    return random.pick<SchedulerCommand>([
      { kind: 'put-queue', queue, settings },
      { kind: 'enqueue', queue, jobs },
      { kind: 'poll', queue, reports, take },
      { kind: 'poll', queue, reports },
      { kind: random.pick(['cancel-job', 'retry-job'] as const), queue, id },
      { kind: 'expire', queue, id, token },
    ])
  }
}

function createMachine(): SchedulerMachine {
  return new SchedulerMachine({ add: () => {} })
}

function* checkpointOf(machine: SchedulerMachine): Generator<SchedulerEvent, void, undefined> {
  let eventCount = 0
  for (const event of machine.checkpoint()) {
    invariant(++eventCount < CHECKPOINT_EVENTS_MAX, 'a checkpoint must be finite')
    yield event
  }
}

function jobsOf(machine: SchedulerMachine): unknown {
  return QUEUES.map((queue) =>
    machine.query({ kind: 'list-jobs', queue, state: null, after: '', limit: 1_000 }, fakeServiceContext()),
  )
}
