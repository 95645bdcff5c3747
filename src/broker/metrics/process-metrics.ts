import { readdir, readFile } from 'node:fs/promises'
import { VERSION } from '../../base/version.ts'
import type { EventLoopDelayMonitor } from './event-loop-delay-monitor.ts'
import { durationSamples, type MetricFamily, type MetricSource, scalarMetric } from './metric-family.ts'

const US_PER_SECOND = 1_000_000
const MS_PER_SECOND = 1_000
const OPEN_FILES_LINE = /^Max open files\s+(\d+)/m

/**
 * Returns the CPU, memory, file descriptor and event loop metrics, under the standard Prometheus names if
 * they exist. Brokers in the same process report the same values.
 */
export function processMetrics(loopDelay: EventLoopDelayMonitor): MetricSource {
  let openFiles = Number.NaN
  let openFilesMax = Number.NaN
  const startedSeconds = performance.timeOrigin / MS_PER_SECOND
  return {
    async prepare() {
      // Both values are NaN on platforms without /proc.
      openFiles = await readdir('/proc/self/fd').then(
        (names) => names.length,
        () => Number.NaN,
      )
      const limits = await readFile('/proc/self/limits', 'utf8').catch(() => '')
      openFilesMax = Number(OPEN_FILES_LINE.exec(limits)?.[1] ?? Number.NaN)
    },
    families: [
      {
        name: 'millrace_build_info',
        type: 'gauge',
        labels: ['version', 'node'],
        help: 'Always 1. The labels give the Millrace and Node.js versions.',
        read: () => [{ labels: { version: VERSION, node: process.version }, value: 1 }],
      },
      ...eventLoopFamilies(loopDelay),
      ...cpuFamilies(),
      ...memoryFamilies(),
      scalarMetric('gauge', 'process_open_fds', 'Number of open file descriptors.', () => openFiles),
      scalarMetric(
        'gauge',
        'process_max_fds',
        'Maximum number of open file descriptors.',
        () => openFilesMax,
      ),
      scalarMetric(
        'gauge',
        'process_start_time_seconds',
        'Start time of the process, in seconds since the Unix epoch.',
        () => startedSeconds,
      ),
    ],
  }
}

function eventLoopFamilies(loopDelay: EventLoopDelayMonitor): readonly MetricFamily[] {
  const utilization = (): ReturnType<typeof performance.eventLoopUtilization> =>
    performance.eventLoopUtilization()
  return [
    {
      name: 'millrace_event_loop_delay_seconds',
      type: 'histogram',
      labels: [],
      help: 'Event loop delay, sampled ten times per second.',
      read: () => durationSamples({}, loopDelay.delays),
    },
    scalarMetric(
      'counter',
      'millrace_event_loop_active_seconds_total',
      'Time that the event loop spent working. Utilization is active time divided by active plus idle time.',
      () => utilization().active / MS_PER_SECOND,
    ),
    scalarMetric(
      'counter',
      'millrace_event_loop_idle_seconds_total',
      'Time that the event loop spent idle.',
      () => utilization().idle / MS_PER_SECOND,
    ),
  ]
}

function cpuFamilies(): readonly MetricFamily[] {
  const cpu = (name: string, help: string, value: (usage: NodeJS.CpuUsage) => number) =>
    scalarMetric('counter', name, help, () => value(process.cpuUsage()) / US_PER_SECOND)
  return [
    cpu('process_cpu_user_seconds_total', 'User CPU time of the broker process.', ({ user }) => user),
    cpu('process_cpu_system_seconds_total', 'System CPU time of the broker process.', ({ system }) => system),
    cpu(
      'process_cpu_seconds_total',
      'Total user and system CPU time of the broker process.',
      ({ user, system }) => user + system,
    ),
  ]
}

function memoryFamilies(): readonly MetricFamily[] {
  const memory = (name: string, help: string, value: (usage: NodeJS.MemoryUsage) => number) =>
    scalarMetric('gauge', name, help, () => value(process.memoryUsage()))
  return [
    memory('process_resident_memory_bytes', 'Resident memory size of the broker process.', ({ rss }) => rss),
    memory(
      'nodejs_heap_size_total_bytes',
      'Total size of the JavaScript heap.',
      ({ heapTotal }) => heapTotal,
    ),
    memory('nodejs_heap_size_used_bytes', 'Used size of the JavaScript heap.', ({ heapUsed }) => heapUsed),
    memory(
      'nodejs_external_memory_bytes',
      'Memory outside the JavaScript heap, mostly buffers.',
      ({ external }) => external,
    ),
  ]
}
