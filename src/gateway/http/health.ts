import { type HttpAnswer, type HttpRoute, type JsonSchema, jsonAnswer } from '../../base/http-route.ts'
import { problemAnswer } from './problem.ts'

/** The phases of a broker's life. */
type Phase = 'recovering' | 'loading' | 'ready' | 'draining'

const PHASES: { readonly [Name in Exclude<Phase, 'ready'>]: string } = {
  recovering: 'the broker is recovering its data directory',
  loading: 'the broker is loading topics, consumer groups and transactions',
  draining: 'the broker is shutting down',
}

/** The health of a broker: whether it lives and is ready, as its owner says. */
export class Health {
  phase: Phase = 'recovering'
  /** Why it can be of no more use; null: it can. */
  failure: string | null = null
  /** Whether writes are refused for lack of room. */
  isFull: () => boolean = () => false
  /** Counts the replicas here that have not caught up with their leaders. */
  countBehind: () => number = () => 0
  #hasCaughtUp = false

  get isReady(): boolean {
    return this.phase === 'ready' && this.failure === null
  }

  /** A broker that has failed must be started again; one that recovers or drains must not. */
  live(): HttpAnswer {
    if (this.failure !== null) return problemAnswer('directory-failed', this.failure)
    return jsonAnswer(200, { status: 'live', phase: this.phase })
  }

  /**
   * Whether to send clients here. A full disk does not make it unready: reads, groups and their offsets in memory go
   * on, and clients that were kept away could not even learn why.
   */
  ready(): HttpAnswer {
    if (this.failure !== null) return problemAnswer('directory-failed', this.failure)
    if (this.phase !== 'ready') return problemAnswer('not-ready', PHASES[this.phase], { phase: this.phase })
    return jsonAnswer(200, { status: 'ready', disk_full: this.isFull() })
  }

  /**
   * Whether another broker may be restarted as far as this one is concerned: it is ready, and since its start it has caught up with the
   * leaders of all its partitions once. What it lacks later is no reason to keep anything from it.
   */
  caughtUp(): HttpAnswer {
    if (!this.isReady) return this.ready()
    const behind = this.#hasCaughtUp ? 0 : this.countBehind()
    if (behind > 0)
      return problemAnswer(
        'not-ready',
        `${behind} replicas on this broker have not caught up with their leaders`,
        {
          phase: 'catching-up',
          partitions: behind,
        },
      )
    this.#hasCaughtUp = true
    return jsonAnswer(200, { status: 'caught-up' })
  }
}

/** The schema of a passing health check. */
function stateOf(title: string, description: string, properties: Readonly<Record<string, JsonSchema>>) {
  return { 200: { title, type: 'object', description, required: Object.keys(properties), properties } }
}

/** The routes `/health/live`, `/health/ready` and `/health/caught-up`. */
export function healthRoutes(health: Health): readonly HttpRoute[] {
  return [
    {
      method: 'GET',
      path: '/health/live',
      needs: 'nothing',
      isPlain: true,
      operation: 'getLiveness',
      summary: 'Check liveness',
      description:
        'Returns 200 while the broker process runs, including during recovery and shutdown. Returns 503 after a write or fsync to the data directory has failed; restart the broker then.',
      example: { response: { status: 'live', phase: 'ready' } },
      answers: stateOf('Liveness', 'The broker is running and its data directory has not failed.', {
        status: { type: 'string', const: 'live' },
        phase: {
          type: 'string',
          enum: [...Object.keys(PHASES), 'ready'],
          description: 'The lifecycle phase of the broker.',
        },
      }),
      handle: () => health.live(),
    },
    {
      method: 'GET',
      path: '/health/ready',
      needs: 'nothing',
      isPlain: true,
      operation: 'getReadiness',
      summary: 'Check readiness',
      description:
        'Returns 200 when the broker accepts clients. Returns 503 with a `phase` field while the broker is recovering, loading or shutting down. A broker with a full disk stays ready, because it still serves reads.',
      example: { response: { status: 'ready', disk_full: false } },
      answers: stateOf('Readiness', 'The broker is ready for clients.', {
        status: { type: 'string', const: 'ready' },
        disk_full: {
          type: 'boolean',
          description: 'True while the broker rejects writes because its disk is full.',
        },
      }),
      handle: () => health.ready(),
    },
    {
      method: 'GET',
      path: '/health/caught-up',
      needs: 'nothing',
      isPlain: true,
      operation: 'getCaughtUp',
      summary: 'Check that replicas have caught up',
      description:
        'Returns 200 once every replica assigned to this broker has caught up with its leader and votes, and 503 before that. It then stays 200 until the broker restarts. During a rolling restart, wait for 200 before you restart the next broker.',
      example: { response: { status: 'caught-up' } },
      answers: stateOf('CaughtUp', 'All replicas on this broker have caught up.', {
        status: { type: 'string', const: 'caught-up' },
      }),
      handle: () => health.caughtUp(),
    },
  ]
}
