import { defineRoute } from '../../endpoint/define-route.ts'
import type { ProblemResponse } from '../../endpoint/http-problem.ts'
import { type HttpRoute, jsonResponse } from '../../endpoint/http-route.ts'
import { boolean, enumOf, object } from '../../endpoint/json-schemas.ts'
import { ISOLATED_MESSAGE } from '../../model/broker/isolation.ts'
import { gatewayProblemResponse } from './problem.ts'

/** The lifecycle phases of a broker. */
type Phase = 'recovering' | 'loading' | 'ready' | 'draining'

const PHASE_DESCRIPTIONS: { readonly [Name in Exclude<Phase, 'ready'>]: string } = {
  recovering: 'the broker is recovering its data directory or waiting to join its cluster; see its log',
  loading: 'the broker is loading topics, consumer groups and transactions, or opening its listeners',
  draining: 'the broker is shutting down',
}

/** The liveness and readiness probes of a broker. The broker keeps the fields up to date. */
export class HealthProbes {
  phase: Phase = 'recovering'
  /** The reason why the broker has failed permanently, or null if it is healthy. */
  failure: string | null = null
  /** Returns whether the broker rejects writes because it is out of disk space. */
  isDiskFull: () => boolean = () => false
  /** Returns whether the broker is cut off from its cluster. */
  isIsolated: () => boolean = () => false
  /** Counts the replicas on this broker's host that have not caught up with their leaders. */
  countLaggingReplicas: () => number | Promise<number> = () => 0
  #hasCaughtUp = false

  get isReady(): boolean {
    return this.#notReadyProblem() === null
  }

  /**
   * Responds to the liveness probe. It fails only if the broker has failed and needs a restart, not during
   * recovery or shutdown.
   */
  live() {
    if (this.failure !== null) return gatewayProblemResponse('directory-failed', this.failure)
    return jsonResponse(200, { status: 'live', phase: this.phase })
  }

  /**
   * Responds to the readiness probe. A broker with a full disk stays ready: it still serves reads, groups and
   * in-memory offsets, and clients must reach it to see why writes fail.
   */
  ready() {
    return this.#notReadyProblem() ?? jsonResponse(200, { status: 'ready', disk_full: this.isDiskFull() })
  }

  /**
   * Responds to the rolling restart probe. It passes if the broker is ready and all of its replicas have
   * caught up once since startup. Later replication lag does not fail the probe.
   */
  async caughtUp() {
    const problem = this.#notReadyProblem()
    if (problem !== null) return problem
    const laggingCount = this.#hasCaughtUp ? 0 : await this.countLaggingReplicas()
    if (laggingCount > 0)
      return gatewayProblemResponse(
        'not-ready',
        `${laggingCount} replicas on this broker have not caught up with their leaders, or lack a direct connection to another broker; see 'millrace cluster health'`,
        {
          phase: 'catching-up',
          partitions: laggingCount,
        },
      )
    this.#hasCaughtUp = true
    return jsonResponse(200, { status: 'caught-up' })
  }

  #notReadyProblem(): ProblemResponse | null {
    if (this.failure !== null) return gatewayProblemResponse('directory-failed', this.failure)
    const { phase } = this
    if (phase !== 'ready') return gatewayProblemResponse('not-ready', PHASE_DESCRIPTIONS[phase], { phase })
    return this.isIsolated()
      ? gatewayProblemResponse('not-ready', ISOLATED_MESSAGE, { phase: 'isolated' })
      : null
  }
}

const LIVENESS = object('Liveness', {
  description: 'The broker is running and its data directory has not failed.',
  properties: {
    status: { type: 'string', const: 'live' },
    phase: enumOf([...Object.keys(PHASE_DESCRIPTIONS), 'ready'], 'The lifecycle phase of the broker.'),
  },
})
const READINESS = object('Readiness', {
  description: 'The broker is ready for clients.',
  properties: {
    status: { type: 'string', const: 'ready' },
    disk_full: boolean('True while the broker rejects writes because its disk is full.'),
  },
})
const CAUGHT_UP = object('CaughtUp', {
  description: 'All replicas on this broker have caught up.',
  properties: { status: { type: 'string', const: 'caught-up' } },
})

/** Returns the routes `/health/live`, `/health/ready` and `/health/caught-up`. */
export function healthRoutes(health: HealthProbes): readonly HttpRoute[] {
  return [
    defineRoute('GET', '/health/live', {
      requires: 'nothing',
      operation: 'getLiveness',
      summary: 'Check liveness',
      description:
        'Returns 200 while the broker process runs, including during recovery and shutdown. Returns 503 after a write or fsync to the data directory has failed; restart the broker then.',
      example: { response: { status: 'live', phase: 'ready' } },
      responseSchemas: { 200: LIVENESS },
      handle: () => health.live(),
    }),
    defineRoute('GET', '/health/ready', {
      requires: 'nothing',
      operation: 'getReadiness',
      summary: 'Check readiness',
      description:
        'Returns 200 when the broker accepts clients. Returns 503 with a `phase` field while the broker is recovering, loading, isolated from its cluster or shutting down. A broker with a full disk stays ready, because it still serves reads.',
      example: { response: { status: 'ready', disk_full: false } },
      responseSchemas: { 200: READINESS },
      handle: () => health.ready(),
    }),
    defineRoute('GET', '/health/caught-up', {
      requires: 'nothing',
      operation: 'getCaughtUp',
      summary: 'Check that replicas have caught up',
      description:
        'Returns 200 once every replica assigned to this broker has caught up with its leader and votes, and the broker has a direct connection to each running broker. Returns 503 before that. If brokers share a host, the probe covers all of them. It then stays 200 while the broker is ready. During a rolling restart, wait for 200 before you restart the next broker.',
      example: { response: { status: 'caught-up' } },
      responseSchemas: { 200: CAUGHT_UP },
      handle: () => health.caughtUp(),
    }),
  ]
}
