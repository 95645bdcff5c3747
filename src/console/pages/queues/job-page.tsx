import type { Job } from '../../../../sdk/javascript/src/generated/paths.ts'
import { api } from '../../lib/api.ts'
import { href } from '../../lib/router.ts'
import { useQuery } from '../../lib/use-query.ts'
import { Card, Page, Properties } from '../../ui/layout.tsx'
import { Loaded } from '../../ui/status.tsx'
import { Code, memberJson, Time } from '../../ui/values.tsx'
import { JobChanges } from './job-actions.tsx'
import { JobStatus } from './job-status.tsx'

/** Loads a job, with its payload and result as JSON text. */
async function load(queue: string, id: string, signal: AbortSignal) {
  const params = { path: { queue, id } }
  const { data: text } = await api.GET('/v1/queues/{queue}/jobs/{id}', { params, parseAs: 'text', signal })
  const job = JSON.parse(text) as Job
  return { data: { ...job, payload: memberJson(text, 'payload'), result: memberJson(text, 'result') } }
}

/** The page of one job, with its payload and outcome. */
export function JobPage({ queue, id }: { readonly queue: string; readonly id: string }) {
  const query = useQuery([queue, id], (signal) => load(queue, id, signal), { refreshMs: 2_000 })
  return (
    <Page
      title={`Job ${id}`}
      parents={[
        ['Job queues', href(['queues'])],
        [queue, href(['queues', queue])],
      ]}
      status={query.data && <JobStatus job={query.data} />}
      actions={query.data && <JobChanges queue={queue} jobs={[query.data]} />}
    >
      <Loaded query={query}>
        {(job) => (
          <>
            {job.error && (
              <Card title="Last error">
                <Code label="error" text={job.error} />
              </Card>
            )}
            <div class="columns">
              <Card title="Payload">
                <Code label="payload" text={job.payload} isJson />
              </Card>
              {job.state === 'completed' && (
                <Card title="Result">
                  <Code label="result" text={job.result} isJson />
                </Card>
              )}
            </div>
            <Card title="Details">
              <Properties
                of={{
                  Attempts: job.attempt,
                  Priority: job.priority,
                  Worker: job.owner,
                  Enqueued: <Time value={job.enqueued_at} withMs />,
                  Due: job.due_at && <Time value={job.due_at} withMs />,
                  Ended: job.ended_at && <Time value={job.ended_at} withMs />,
                }}
              />
            </Card>
          </>
        )}
      </Loaded>
    </Page>
  )
}
