import type { Environment } from '../../base/environment.ts'
import { sleep, withTimeout } from '../../base/timing.ts'
import type { OutputReply } from '../../state-machine/service/adapter/adapter-command.ts'
import type { RunningService } from '../../state-machine/service/define-service.ts'
import { INTERNAL_PLACEHOLDER_ID } from '../../state-machine/service/output-buffer/placeholder-routes.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'

/** This exceeds the longest backoff of `OutputSender`. */
const WAIT_MS = 10_000
const REQUEST_MS_MAX = 2_000
const POLL_MS = 100

interface Dependencies {
  readonly metadata: MetadataNode
  readonly environment: Environment
}

/**
 * Waits up to `WAIT_MS` until the output buffers of these services are empty on all brokers. Resolves to
 * descriptions of what is left or unknown. Call it only under a confirmed write fence, because only then an
 * empty output buffer stays empty.
 */
export async function waitForOutput(
  services: ReadonlyMap<string, RunningService>,
  dependencies: Dependencies,
  isClosed: () => boolean,
): Promise<string[]> {
  const { environment } = dependencies
  const deadlineMs = environment.monotonicMs() + WAIT_MS
  const waits = [...services].flatMap(([name, service]) =>
    Array.from({ length: service.partitions.partitionCount }, async (_, index) => {
      for (; ; await sleep(environment, POLL_MS)) {
        const left = await describeOutput(service, index, dependencies)
        if (left.length === 0 || isClosed() || environment.monotonicMs() >= deadlineMs)
          return left.map((text) => `the ${name} service ${text}`)
      }
    }),
  )
  return [...new Set((await Promise.all(waits)).flat())].sort()
}

async function describeOutput(
  { partitions }: RunningService,
  index: number,
  { metadata, environment }: Dependencies,
): Promise<string[]> {
  const request = partitions.submit(index, { kind: 'commit-progress' })
  const reply = (await withTimeout(environment, REQUEST_MS_MAX, request, null)) as Partial<OutputReply> | null
  if (reply?.pendingTargets === undefined) return ['is unavailable, still loading or on an older broker']
  // A fenced service does not create its internal topics, and a link would not copy them.
  const targets = reply.pendingTargets.filter(({ topicId }) => topicId !== INTERNAL_PLACEHOLDER_ID)
  return targets.map(({ topicId, partition }) => {
    const topic = metadata.image.topicsById.get(topicId)?.name
    return `has records for ${topic === undefined ? 'a missing or denied topic' : `${topic}:${partition}`}`
  })
}
