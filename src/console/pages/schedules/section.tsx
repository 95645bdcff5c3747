import { CalendarClock } from 'lucide'
import { api } from '../../lib/api.ts'
import { formatNumber } from '../../lib/format.ts'
import { href } from '../../lib/router.ts'
import type { Section } from '../../lib/section.ts'
import { useGet } from '../../lib/use-query.ts'
import { Page } from '../../ui/layout.tsx'
import { EmptyList, PagedTable } from '../../ui/table.tsx'
import { Time } from '../../ui/values.tsx'
import { BulkChanges } from '../definitions/definition-actions.tsx'
import { DefinitionFilter, definitionQuery } from '../definitions/definition-filter.tsx'
import { Dependencies, layersOf } from './dependency-graph.tsx'
import { RunStatus } from './run-history.tsx'
import { RunNow, SaveSchedule } from './schedule-actions.tsx'
import { SchedulePage, Target, Timing } from './schedule-page.tsx'
import { ScheduleStatus } from './schedule-status.tsx'
import './schedules.css'

export const SCHEDULES_SECTION: Section = {
  path: 'schedules',
  label: 'Schedules',
  icon: CalendarClock,
  features: ['schedules'],
  pagePermission: (id) => ['describe', 'schedule', id],
  View: ({ segments: [id] }) => (id ? <SchedulePage id={id} /> : <ScheduleList />),
  async search(prefix, signal) {
    const { data } = await api.GET('/v1/schedules', { params: { query: { prefix, limit: 5 } }, signal })
    return data.schedules.map(({ id }) => id)
  },
}

function ScheduleList() {
  const query = definitionQuery()
  const list = useGet('/v1/schedules', { query })
  // A schedule's `last_run` omits a run that has not started.
  const waiting = useGet('/v1/runs', { query: { state: 'available', limit: 1_000 } })
  return (
    <Page
      title="Schedules"
      description="Cron jobs that write a record, call a webhook or run on your workers."
      actions={<SaveSchedule />}
    >
      <DefinitionFilter />
      <PagedTable
        label="Schedules"
        query={list}
        rows={({ schedules }) => schedules}
        rowKey={({ id }) => id}
        empty={
          query.only ? (
            <EmptyList title="No schedules are failing" />
          ) : (
            <EmptyList title="No schedules yet">
              <p>Create a schedule that writes to a topic, and watch its first run here.</p>
            </EmptyList>
          )
        }
        bulkActions={(rows) => (
          <>
            <RunNow ids={rows.map(({ id }) => id)} />
            {/* A schedule can be deleted only after its dependents. */}
            <BulkChanges type="schedule" of={layersOf(rows).reverse().flat()} />
          </>
        )}
        columns={[
          { header: 'Name', cell: ({ id }) => <a href={href(['schedules', id])}>{id}</a> },
          { header: 'Status', cell: (schedule) => <ScheduleStatus schedule={schedule} /> },
          { header: 'When', kind: 'fill', cell: (schedule) => <Timing schedule={schedule} /> },
          { header: 'Target', kind: 'wrap', cell: (schedule) => <Target schedule={schedule} /> },
          { header: 'Next run', cell: ({ state: { due } }) => due && <Time value={due} isRelative /> },
          {
            header: 'Last run',
            cell: ({ id, state }) => {
              const run = waiting.data?.runs.find((each) => each.schedule_id === id) ?? state.last_run
              return (
                run && (
                  <>
                    <RunStatus run={run} /> <Time value={run.fired_at} isRelative />
                  </>
                )
              )
            },
          },
          { header: 'Missed', kind: 'number', cell: ({ state }) => formatNumber(state.missed) },
        ]}
      />
      <Dependencies />
    </Page>
  )
}
