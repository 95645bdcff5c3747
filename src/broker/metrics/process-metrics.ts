import { readdir } from 'node:fs/promises'
import type { Environment } from '../../base/environment.ts'
import { Histogram } from '../../base/histogram.ts'
import { PeriodicTask } from '../../base/timing.ts'
import { VERSION } from '../../base/version.ts'
import { openFilesMax } from '../net/open-file-limit.ts'
import type { MetricFamily, MetricSource } from './metric-family.ts'
import { counter, durationSamples, gauge, gaugeBy } from './metric-family.ts'

const US_PER_SECOND = 1_000_000
const MS_PER_SECOND = 1_000

/**
 * Returns the CPU, memory, file descriptor and event loop metrics, under the standard Prometheus names if
 * they exist. Brokers in the same process report the same values.
 */
export function processMetrics(loopDelay: EventLoopDelayMonitor): MetricSource {
  let openFiles = Number.NaN
  const startedSeconds = performance.timeOrigin / MS_PER_SECOND
  return {
    async prepare() {
      openFiles = await readdir('/dev/fd').then(
        (names) => names.length,
        () => Number.NaN,
      )
    },
    families: [
      gaugeBy(
        ['version', 'node'],
        'millrace_build_info',
        'Always 1. The labels give the Millrace and Node.js versions.',
        () => [[VERSION, process.version, 1]],
      ),
      ...eventLoopFamilies(loopDelay),
      ...cpuFamilies(),
      ...memoryFamilies(),
      gauge('process_open_fds', 'Number of open file descriptors.', () => openFiles),
      gauge('process_max_fds', 'Maximum number of open file descriptors.', () => openFilesMax()),
      gauge(
        'process_start_time_seconds',
        'Start time of the process, in seconds since the Unix epoch.',
        () => startedSeconds,
      ),
    ],
  }
}

function eventLoopFamilies(loopDelay: EventLoopDelayMonitor): readonly MetricFamily[] {
  return [
    {
      name: 'millrace_event_loop_delay_seconds',
      type: 'histogram',
      labels: [],
      help: 'Event loop delay, sampled ten times per second.',
      read: () => durationSamples({}, loopDelay.delays),
    },
    counter(
      'millrace_event_loop_active_seconds_total',
      'Time that the event loop spent working. Utilization is active time divided by active plus idle time.',
      () => performance.eventLoopUtilization().active / MS_PER_SECOND,
    ),
    counter(
      'millrace_event_loop_idle_seconds_total',
      'Time that the event loop spent idle.',
      () => performance.eventLoopUtilization().idle / MS_PER_SECOND,
    ),
  ]
}

function cpuFamilies(): readonly MetricFamily[] {
  const cpu = (name: string, help: string, value: (usage: NodeJS.CpuUsage) => number) =>
    counter(name, help, () => value(process.cpuUsage()) / US_PER_SECOND)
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
    gauge(name, help, () => value(process.memoryUsage()))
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

const SAMPLE_INTERVAL_MS = 100

/** Measures event loop delay by setting a timer ten times per second and recording how late it fires. */
export class EventLoopDelayMonitor {
  readonly delays = new Histogram()
  /** The periodic task that samples event loop delay once it is started. */
  readonly task: PeriodicTask

  constructor(environment: Environment) {
    let dueMs = 0
    const nextDelayMs = () => {
      dueMs = environment.monotonicMs() + SAMPLE_INTERVAL_MS
      return SAMPLE_INTERVAL_MS
    }
    const sample = () => this.delays.record(Math.max(0, environment.monotonicMs() - dueMs))
    this.task = new PeriodicTask(environment, nextDelayMs, sample)
  }
}
