import { addAbortListener } from 'node:events'
import type { HttpRequest, HttpResponse, HttpRoute } from '../../endpoint/http-route.ts'
import { number } from '../../endpoint/json-schemas.ts'
import { gatewayProblemResponse } from './problem.ts'
import type { ProfileKind, Profiler } from './profiler.ts'

const SECONDS_DEFAULT = 10
const SECONDS_MAX = 300
const MS_PER_SECOND = 1000

const SECONDS = number('How long to record the CPU or allocation profile, in seconds.', {
  exclusiveMinimum: 0,
  maximum: SECONDS_MAX,
  default: SECONDS_DEFAULT,
})

const ENABLED_BY = 'Profiling is available only if the broker was started with `--http`.'
const DOCS = {
  cpu: {
    operation: 'getCpuProfile',
    summary: 'Record a CPU profile',
    description: `Samples the broker's call stacks for \`seconds\` and returns a \`.cpuprofile\` file. ${ENABLED_BY}`,
    example: {
      parameters: { seconds: 1 },
      response: { nodes: [], startTime: 0, endTime: 1_000_000, samples: [], timeDeltas: [] },
    },
  },
  heap: {
    operation: 'getHeapProfile',
    summary: 'Record an allocation profile',
    description: `Samples memory allocations for \`seconds\` and returns a \`.heapprofile\` file. ${ENABLED_BY}`,
    example: { parameters: { seconds: 1 }, response: { head: { id: 1, children: [] }, samples: [] } },
  },
  'heap-snapshot': {
    operation: 'getHeapSnapshot',
    summary: 'Take a heap snapshot',
    description: `Returns a \`.heapsnapshot\` file, which can contain records and secrets. The broker pauses while it takes the snapshot, and its memory use can double. ${ENABLED_BY}`,
    example: { response: { snapshot: { node_count: 0, edge_count: 0 }, nodes: [], edges: [], strings: [] } },
  },
}

type ProfileHandler = (profiler: Profiler, request: HttpRequest) => HttpResponse | Promise<HttpResponse>

/**
 * Returns the routes under `/debug/profile/`. Without a profiler, they respond with an error that explains
 * how to enable profiling.
 */
export function profileRoutes(profiler: Profiler | null): readonly HttpRoute[] {
  const route = (name: keyof typeof DOCS, handle: ProfileHandler): HttpRoute => ({
    method: 'GET',
    path: `/debug/profile/${name}`,
    // Requires `alter`, because the broker's memory contains secrets.
    requires: { operation: 'alter', type: 'cluster' },
    ...DOCS[name],
    ...(name === 'heap-snapshot' ? {} : { query: { seconds: SECONDS } }),
    responseSchemas: {
      200: {
        type: 'object',
        description:
          'The profile or heap snapshot, as a JSON file that Chrome DevTools and VS Code can open.',
      },
    },
    handle: (request) => (profiler === null ? disabledResponse() : handle(profiler, request)),
  })
  return [
    route('cpu', (activeProfiler, request) => recordProfile(activeProfiler, 'cpu', request)),
    route('heap', (activeProfiler, request) => recordProfile(activeProfiler, 'heap', request)),
    route('heap-snapshot', takeHeapSnapshot),
  ]
}

async function recordProfile(
  profiler: Profiler,
  kind: ProfileKind,
  request: HttpRequest,
): Promise<HttpResponse> {
  const seconds = String(request.query['seconds'] ?? SECONDS_DEFAULT)
  const durationMs = /^\d+(\.\d+)?$/.test(seconds) ? Number(seconds) * MS_PER_SECOND : Number.NaN
  if (!(durationMs > 0 && durationMs <= SECONDS_MAX * MS_PER_SECOND))
    return gatewayProblemResponse(
      'bad-request',
      `the profile duration in seconds must be a number greater than 0 and at most ${SECONDS_MAX}`,
    )
  if (profiler.isRunning) return busyResponse()
  const listener = addAbortListener(request.aborted, () => profiler.stop())
  const profile = await profiler.record(kind, durationMs)
  listener[Symbol.dispose]()
  return attachment(`millrace.${kind}profile`, profile)
}

async function takeHeapSnapshot(profiler: Profiler): Promise<HttpResponse> {
  if (profiler.isRunning) return busyResponse()
  return attachment('millrace.heapsnapshot', await profiler.heapSnapshot())
}

function disabledResponse(): HttpResponse {
  return gatewayProblemResponse(
    'not-enabled',
    'profiling is disabled: start the broker with --http 127.0.0.1:9644 to enable it',
  )
}

function busyResponse(): HttpResponse {
  return gatewayProblemResponse(
    'profile-running',
    'the broker is already recording a profile: retry when it has finished',
  )
}

function attachment(fileName: string, body: HttpResponse['body']): HttpResponse {
  const headers = { 'content-disposition': `attachment; filename="${fileName}"` }
  return { status: 200, contentType: 'application/json', headers, body }
}
