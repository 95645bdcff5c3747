import { X } from 'lucide'
import type { JobErrorGroup, ListedJob } from '../../../../sdk/javascript/src/generated/paths.ts'
import { stringifyJson } from '../../../base/exact-json.ts'
import { api } from '../../lib/api.ts'
import { formatCount, formatNumber } from '../../lib/format.ts'
import { bindParameter, href, parameter, setParameters } from '../../lib/router.ts'
import { useFilledPage, useGet } from '../../lib/use-query.ts'
import { Segmented, TextField, TimeField } from '../../ui/fields.tsx'
import { Icon } from '../../ui/icon.tsx'
import { Card } from '../../ui/layout.tsx'
import { Empty } from '../../ui/status.tsx'
import { type Column, LoadedTable, listParameters, PagedTable } from '../../ui/table.tsx'
import { Time } from '../../ui/values.tsx'
import { BulkJobChange, type JobFilter } from './bulk-job-change.tsx'
import { CHANGE_NAMES, JobChanges } from './job-actions.tsx'
import { JOB_STATES, JobStatus, NO_NAME, STATE_LABELS } from './job-status.tsx'

/** How long a search runs before it shows what it has found so far. A longer search is not polled. */
const SEARCH_MS_MAX = 3_000
const PREVIEW_LENGTH = 200
const JOB_ID = /^\d+-[0-9a-z]+$/
/** Stands for the empty error type, because a console URL has no empty parameters. */
const NO_TYPE = '(no type)'

/** A listed job whose payload is the start of its JSON text. */
type Row = ListedJob & { readonly payload: string }

/** The failed jobs of a queue, grouped by the type of their error. */
export function ErrorGroups({ queue }: { readonly queue: string }) {
  const byName = nameFilter()
  const query = useGet(
    '/v1/queues/{queue}/job-errors',
    { path: { queue }, query: byName },
    { debounceMs: byName.name ? 250 : 0 },
  )
  const other = query.data?.other ?? 0
  return (
    <Card
      title={byName.name === undefined ? 'Failed jobs by error' : 'Failed jobs with this name, by error'}
      description={other > 0 && `This table omits ${formatCount(other, 'failed job')}.`}
    >
      <LoadedTable
        label="Errors"
        query={query}
        rows={({ errors }) => errors}
        rowKey={({ error_type: type }) => type}
        columns={[
          {
            header: 'Error type',
            cell: ({ error_type: type }) => (
              <a
                href={href(['queues', queue], {
                  name: parameter('name'),
                  state: 'failed',
                  error_type: type || NO_TYPE,
                })}
              >
                {type || NO_TYPE}
              </a>
            ),
          },
          { header: 'Jobs', kind: 'number', cell: ({ count }) => formatNumber(count) },
          { header: 'Last failure', cell: (group) => <Time value={group.failed_at} isRelative /> },
          {
            header: 'Most frequent messages',
            kind: 'fill',
            cell: (group) => <ErrorMessages queue={queue} group={group} />,
          },
        ]}
      />
    </Card>
  )
}

/** The messages of one error type, each with the button that retries only its jobs. */
function ErrorMessages({ queue, group }: { readonly queue: string; readonly group: JobErrorGroup }) {
  const otherCount = group.messages.reduce((rest, { count }) => rest - count, group.count)
  return (
    <>
      {group.messages.map(({ job_id: id, error, count, fingerprint }) => (
        <div key={fingerprint} class="error-message">
          <span>
            <a
              title="List these jobs"
              href={href(['queues', queue], {
                name: parameter('name'),
                state: 'failed',
                error_fingerprint: fingerprint,
              })}
            >
              {formatNumber(count)}
            </a>{' '}
            × <a href={href(['queues', queue, id])}>{abbreviate(error) || id}</a>
          </span>
          <BulkJobChange
            queue={queue}
            change="retry"
            filter={{ ...nameFilter(), state: 'failed', error_fingerprint: fingerprint }}
            message={error}
            subject="these"
          />
        </div>
      ))}
      {otherCount > 0 && <div class="muted">{formatCount(otherCount, 'job')} with other messages</div>}
    </>
  )
}

/** Keeps the end of a long message too, because that often has the cause. */
function abbreviate(error: string): string {
  const half = PREVIEW_LENGTH / 2
  return error.length <= PREVIEW_LENGTH ? error : `${error.slice(0, half)} … ${error.slice(-half)}`
}

interface ListProps {
  readonly queue: string
  /** The suggestions for the name filter. */
  readonly names: readonly string[] | undefined
  readonly isBusy: boolean
}

/** The jobs of a queue, newest first, with filters and with the actions on all jobs that match them. */
export function JobList({ queue, names, isBusy }: ListProps) {
  const { cursor, limit } = listParameters()
  const filter = currentFilter()
  const list = useFilledPage(
    { queue, filter, cursor, limit },
    'jobs',
    async ({ cursor, limit }, signal) => {
      const { search = '', ...rest } = filter
      const byId =
        JOB_ID.test(search) && (await findJobs(queue, { ...rest, id: search }, { cursor, limit }, signal))
      return {
        data: byId && byId.jobs.length > 0 ? byId : await findJobs(queue, filter, { cursor, limit }, signal),
      }
    },
    // A text search reads the jobs from disk, so it is polled only while jobs run or wait, and once afterwards.
    filter.search ? { ...(!isBusy && { refreshMs: null }), debounceMs: 250 } : {},
  )
  const { data } = list
  return (
    <>
      <SearchFields names={names} />
      <div class="toolbar">
        <Segmented<string>
          label="State"
          options={{ '': 'All', ...STATE_LABELS }}
          {...bindParameter('state')}
        />
        {['type', 'fingerprint'].map(
          (field) =>
            parameter(`error_${field}`) && (
              <button
                key={field}
                type="button"
                title="Remove this filter"
                onClick={() => setParameters({ [`error_${field}`]: '', cursor: '' })}
              >
                Error {field}: {parameter(`error_${field}`).slice(0, 20)} <Icon of={X} />
              </button>
            ),
        )}
        {data && (data.jobs.length > 0 || data.next) && (
          <fieldset class="row row-end" aria-label="All matching jobs">
            {CHANGE_NAMES.map((change) => (
              <BulkJobChange key={change} queue={queue} change={change} filter={data.filter} subject="all" />
            ))}
          </fieldset>
        )}
      </div>
      <PagedTable
        label="Jobs"
        query={list}
        rows={({ jobs }) => jobs}
        rowKey={({ id }) => id}
        empty={<Empty title={Object.keys(filter).length > 0 ? 'No matching jobs' : 'No jobs'} />}
        bulkActions={(rows) => <JobChanges queue={queue} jobs={rows} />}
        columns={COLUMNS}
      />
    </>
  )
}

function SearchFields({ names }: Pick<ListProps, 'names'>) {
  return (
    <div class="toolbar stretch">
      <TextField label="Search" placeholder="Job ID or any text" {...bindParameter('search')} />
      <TextField label="Job name" suggestions={names} {...bindParameter('name')} />
      <TextField label="Deduplication ID" {...bindParameter('deduplication_id')} />
      <TimeField label="Enqueued from" {...bindParameter('since')} />
      <TimeField label="Enqueued until" {...bindParameter('until')} />
    </div>
  )
}

const COLUMNS: readonly Column<Row>[] = [
  {
    header: 'Job',
    cell: ({ queue, id, name }) => (
      <>
        <a href={href(['queues', queue, id])}>{id}</a>
        {name && <div class="small">{name}</div>}
      </>
    ),
  },
  {
    header: 'Status',
    cell: (job) => (
      <>
        <JobStatus job={job} /> {job.due_at ? <Time value={job.due_at} isRelative /> : job.owner}
      </>
    ),
  },
  { header: 'Payload', kind: 'fill', cell: ({ payload }) => <span class="mono">{payload}</span> },
  { header: 'Last error', cell: ({ error }) => error?.slice(0, PREVIEW_LENGTH) },
  { header: 'Attempts', kind: 'number', cell: ({ attempt }) => attempt },
  { header: 'Enqueued', cell: (job) => <Time value={job.enqueued_at} isRelative /> },
]

function nameFilter(): Pick<JobFilter, 'name'> {
  const name = parameter('name')
  return name === '' ? {} : { name: name === NO_NAME ? '' : name }
}

function currentFilter(): JobFilter {
  const state = JOB_STATES.find((each) => each === parameter('state'))
  const [search, since, until, type] = ['search', 'since', 'until', 'error_type'].map((name) =>
    parameter(name).trim(),
  )
  return {
    ...(state && { state }),
    ...nameFilter(),
    ...(parameter('deduplication_id') && { deduplication_id: parameter('deduplication_id') }),
    ...(parameter('error_fingerprint') && { error_fingerprint: parameter('error_fingerprint') }),
    ...(search && { search }),
    ...(since && { since }),
    ...(until && { until }),
    ...(type && { error_type: type === NO_TYPE ? '' : parameter('error_type') }),
  }
}

/** Follows the cursor until a page is full, because each request scans only a part of the queue. */
async function findJobs(
  queue: string,
  filter: JobFilter,
  page: { cursor: string; limit: number },
  signal: AbortSignal,
) {
  const jobs: Row[] = []
  const endMs = performance.now() + SEARCH_MS_MAX
  let next: string | null = page.cursor
  do {
    const query: JobFilter & typeof page = { ...filter, cursor: next, limit: page.limit - jobs.length }
    const params = { path: { queue }, query }
    const { data } = await api.GET('/v1/queues/{queue}/jobs', { params, signal })
    for (const job of data.jobs)
      jobs.push({
        ...job,
        payload: job.payload_omitted ? '(large)' : stringifyJson(job.payload).slice(0, PREVIEW_LENGTH),
      })
    next = data.next
  } while (next !== null && jobs.length < page.limit && performance.now() < endMs)
  return { filter, jobs, next }
}
