import type { HttpAnswer, HttpRequest, HttpRoute, JsonSchema } from '../../base/http-route.ts'
import { problemAnswer } from './problem.ts'
import type { ProfileKind, Profiler } from './profiler.ts'

const SECONDS_DEFAULT = 10
const SECONDS_MAX = 300
const MS_OF_SECOND = 1000

const SECONDS: JsonSchema = {
  type: 'number',
  exclusiveMinimum: 0,
  maximum: SECONDS_MAX,
  default: SECONDS_DEFAULT,
  description: 'How long to record the CPU or allocation profile, in seconds.',
}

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

type ProfileHandler = (profiler: Profiler, request: HttpRequest) => HttpAnswer | Promise<HttpAnswer>

/** The routes `/debug/profile/...`. Without a profiler, they return an error that explains how to enable one. */
export function profileRoutes(profiler: Profiler | null): readonly HttpRoute[] {
  const route = (name: keyof typeof DOCS, handle: ProfileHandler): HttpRoute => ({
    method: 'GET',
    path: `/debug/profile/${name}`,
    // There are secrets in the memory of a broker.
    needs: { operation: 'alter', type: 'cluster' },
    ...DOCS[name],
    ...(name === 'heap-snapshot' ? {} : { query: { seconds: SECONDS } }),
    answers: {
      200: {
        type: 'object',
        description:
          'The profile or heap snapshot, as a JSON file that Chrome DevTools and VS Code can open.',
      },
    },
    handle: (request) => (profiler === null ? withoutProfiler() : handle(profiler, request)),
  })
  return [
    route('cpu', (given, request) => take(given, 'cpu', request)),
    route('heap', (given, request) => take(given, 'heap', request)),
    route('heap-snapshot', snapshot),
  ]
}

async function take(profiler: Profiler, kind: ProfileKind, request: HttpRequest): Promise<HttpAnswer> {
  const { seconds = String(SECONDS_DEFAULT) } = request.query
  const durationMs = /^\d+(\.\d+)?$/.test(seconds) ? Number(seconds) * MS_OF_SECOND : Number.NaN
  if (!(durationMs > 0 && durationMs <= SECONDS_MAX * MS_OF_SECOND))
    return problemAnswer(
      'bad-request',
      `the profile duration in seconds must be a number greater than 0 and at most ${SECONDS_MAX}`,
    )
  if (profiler.isRunning) return busy()
  const stop = (): void => profiler.stop()
  request.aborted.addEventListener('abort', stop)
  const profile = await profiler.take(kind, durationMs)
  request.aborted.removeEventListener('abort', stop)
  return profile === null
    ? busy()
    : {
        status: 200,
        contentType: 'application/json',
        headers: asFile(`millrace.${kind}profile`),
        body: profile,
      }
}

async function snapshot(profiler: Profiler): Promise<HttpAnswer> {
  if (profiler.isRunning) return busy()
  return {
    status: 200,
    contentType: 'application/json',
    headers: asFile('millrace.heapsnapshot'),
    body: await profiler.heapSnapshot(),
  }
}

function withoutProfiler(): HttpAnswer {
  return problemAnswer(
    'not-enabled',
    'profiling is disabled: start the broker with --http 127.0.0.1:9644 to enable it',
  )
}

function busy(): HttpAnswer {
  return problemAnswer(
    'profile-running',
    'the broker is already recording a profile: retry when it has finished',
  )
}

function asFile(name: string): Record<string, string> {
  return { 'content-disposition': `attachment; filename="${name}"` }
}
