import type { Job, JobAttempt, ListedJob } from '../../../sdk/javascript/src/generated/paths.ts'
import { sumBy } from '../../base/collections.ts'
import { stringifyJson } from '../../base/exact-json.ts'
import type { HttpContext } from '../common/command-context.ts'
import { fetchPages } from '../common/http/fetch-pages.ts'
import { formatCount } from '../common/io/format-quantities.ts'
import { escapeControlChars } from '../common/io/table.ts'
import { type JobFilterOptions, toJobFilter } from './job-filter.ts'

/** The length to which a table shortens a payload or an error. */
const CELL_CHARACTERS_MAX = 60

/** Implements `job list`. */
export async function jobList(
  { io, output, http }: HttpContext,
  queue: string,
  options: JobFilterOptions & { readonly count: number },
): Promise<void> {
  const filter = toJobFilter(options, io.environment.wallMs())
  const { items, hasMore } = await fetchPages('jobs', options.count, (page) =>
    http.GET('/v1/queues/{queue}/jobs', { params: { path: { queue }, query: { ...filter, ...page } } }),
  )
  const ifAny = (title: string, field: 'name' | 'waiting_reason' | 'schedule_id') => ({
    title,
    name: true,
    isHidden: items.every((job) => job[field] === undefined),
    value: (job: ListedJob) => job[field],
  })
  await output.list(items, {
    empty: 'no jobs',
    columns: [
      { title: 'ID', name: true, value: (job) => job.id },
      ifAny('NAME', 'name'),
      { title: 'STATE', name: true, value: (job) => (job.prefetched ? 'prefetched' : job.state) },
      ifAny('REASON', 'waiting_reason'),
      ifAny('SCHEDULE', 'schedule_id'),
      { title: 'PRIORITY', numeric: true, value: (job) => job.priority },
      { title: 'ATTEMPTS', numeric: true, value: (job) => job.attempt },
      { title: 'ENQUEUED-AT', value: (job) => job.enqueued_at },
      {
        title: 'PAYLOAD',
        value: (job) => (job.payload_omitted ? '(large)' : shorten(stringifyJson(job.payload))),
      },
      { title: 'ERROR', value: (job) => job.error && shorten(job.error) },
    ],
  })
  if (hasMore) output.truncated(options.count)
}

/** Implements `job describe`. */
export async function jobDescribe(
  { io, json, http }: HttpContext,
  queue: string,
  ids: readonly string[],
): Promise<void> {
  for (const id of ids) {
    const { data } = await http.GET('/v1/queues/{queue}/jobs/{id}', { params: { path: { queue, id } } })
    await io.out(`${json ? stringifyJson(data) : formatJob(data)}\n`)
  }
}

/** Implements `job errors`. */
export async function jobErrors(
  { output, http, json }: HttpContext,
  queue: string,
  { name }: Pick<JobFilterOptions, 'name'>,
): Promise<void> {
  const { data } = await http.GET('/v1/queues/{queue}/job-errors', {
    params: { path: { queue }, query: { name } },
  })
  const perMessage = data.errors.flatMap((group) =>
    group.messages.map((each) => ({ ...group, messages: [each] })),
  )
  await output.list(json ? data.errors : perMessage, {
    empty: "no failed jobs; a job that waits for its next attempt is in 'job list --state delayed'",
    columns: [
      { title: 'JOBS', numeric: true, value: (row) => row.messages[0]!.count },
      { title: 'ERROR-TYPE', name: true, value: (row) => row.error_type || null },
      { title: 'TYPE-TOTAL', numeric: true, value: (row) => row.count },
      { title: 'LAST-JOB', name: true, value: (row) => row.messages[0]!.job_id },
      { title: 'FINGERPRINT', name: true, value: (row) => row.messages[0]!.fingerprint },
      { title: 'ERROR', value: (row) => shorten(row.messages[0]!.error) },
    ],
  })
  const omittedCount =
    data.other + sumBy(data.errors, ({ count }) => count) - sumBy(perMessage, (row) => row.messages[0]!.count)
  if (omittedCount > 0)
    output.truncated(
      json ? data.errors.length : perMessage.length,
      `the list omits the rare or old errors of ${formatCount(omittedCount, 'failed job')}: use 'job list --state failed'`,
    )
}

function formatJob({ id, attempts, ...job }: Job): string {
  const [payload, result] = [job.payload, job.result].map(stringifyJson)
  const lines = [id, ...fieldLines({ ...job, payload, result }), ...attempts.flatMap(attemptLines)]
  // Producers and workers must not be able to control the terminal.
  return lines.map(escapeControlChars).join('\n')
}

function attemptLines({ attempt, outcome, owner, progress, log, ...times }: JobAttempt): string[] {
  const fields = { worker: owner, ...times, progress: progress === null ? null : `${progress}%`, log }
  const present = Object.entries(fields).filter(([, value]) => value)
  return [`attempt ${attempt}: ${outcome}`, ...fieldLines(Object.fromEntries(present))]
}

/** Returns one indented line per field. A text with several lines starts below the field's name. */
function fieldLines(fields: object): string[] {
  return Object.entries(fields).flatMap(([name, value]) => {
    const text = typeof value === 'string' ? value : JSON.stringify(value)
    const lines = text.trimEnd().replaceAll('\t', '    ').split(/\r?\n/)
    return lines.length === 1 ? `  ${name} ${lines[0]}` : [`  ${name}`, ...lines.map((line) => `    ${line}`)]
  })
}

function shorten(text: string): string {
  return text.length > CELL_CHARACTERS_MAX ? `${text.slice(0, CELL_CHARACTERS_MAX - 1)}…` : text
}
