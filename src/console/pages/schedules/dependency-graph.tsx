import type { Schedule } from '../../../../sdk/javascript/src/generated/paths.ts'
import { href } from '../../lib/router.ts'
import { useGet } from '../../lib/use-query.ts'
import { Card } from '../../ui/layout.tsx'
import { Loaded, QueryError } from '../../ui/status.tsx'
import { scheduleStatus } from './schedule-status.tsx'

const SCHEDULES_MAX = 200
const NODE = { width: 180, height: 48 }
const STEP = { x: 280, y: 72 }
const NAME_LENGTH_MAX = 21

function parentsOf({ depends_on: dependencies }: Schedule) {
  return dependencies?.all ?? dependencies?.any ?? []
}

/** Describes a schedule's dependencies, such as "After extract and load", or returns null if it has none. */
export function describeDependencies(schedule: Schedule): string | null {
  const names = parentsOf(schedule).map(({ id, on = 'success' }) =>
    on === 'success' ? id : `${id} (on ${on})`,
  )
  return names.length === 0 ? null : `After ${names.join(schedule.depends_on?.all ? ' and ' : ' or ')}`
}

/** Sorts schedules into layers, so that each comes after all of its dependencies. */
export function layersOf(schedules: readonly Schedule[]): (readonly Schedule[])[] {
  const ids = new Set(schedules.map(({ id }) => id))
  const waits = (schedule: Schedule) => parentsOf(schedule).some(({ id }) => ids.has(id))
  const later = schedules.filter(waits)
  if (later.length === 0 || later.length === schedules.length) return [schedules]
  return [schedules.filter((schedule) => !waits(schedule)), ...layersOf(later)]
}

/** Splits schedules into the groups that dependencies connect. */
function componentsOf(schedules: readonly Schedule[]): Schedule[][] {
  const groups = new Map(schedules.map((schedule) => [schedule.id, [schedule]]))
  for (const schedule of schedules)
    for (const { id } of parentsOf(schedule)) {
      const upstream = groups.get(id)
      const own = groups.get(schedule.id)!
      if (upstream === undefined || upstream === own) continue
      upstream.push(...own)
      for (const member of own) groups.set(member.id, upstream)
    }
  return [...new Set(groups.values())]
}

/** The dependency graph that contains `current`, or all graphs. Renders nothing if there is none. */
export function Dependencies({ current }: { readonly current?: string }) {
  const query = useGet('/v1/schedules', { query: { only: 'linked', limit: SCHEDULES_MAX } })
  const groups = componentsOf(query.data?.schedules ?? []).filter(
    (group) => !current || group.some(({ id }) => id === current),
  )
  if (groups.length === 0) return <QueryError of={query} />
  return (
    <Card
      title="Dependencies"
      description={query.data?.next && `Limited to the first ${SCHEDULES_MAX} linked schedules.`}
    >
      <Loaded query={query}>
        {() => groups.map((group) => <Graph key={group[0]!.id} schedules={group} current={current} />)}
      </Loaded>
    </Card>
  )
}

function Graph({
  schedules,
  current,
}: {
  readonly schedules: readonly Schedule[]
  readonly current: string | undefined
}) {
  const nodes = layersOf(schedules).flatMap((layer, column) =>
    layer.map((schedule, row) => ({ schedule, x: column * STEP.x, y: row * STEP.y })),
  )
  const edges = nodes.flatMap((to) =>
    parentsOf(to.schedule).flatMap(({ id, on = 'success' }) => {
      const from = nodes.find(({ schedule }) => schedule.id === id)
      return from ? <Edge key={`${id} ${to.schedule.id}`} from={from} to={to} on={on} /> : []
    }),
  )
  return (
    <div class="dependency-graph">
      <svg
        aria-label="Dependency graph"
        width={nodes.at(-1)!.x + NODE.width}
        height={Math.max(...nodes.map(({ y }) => y)) + NODE.height}
      >
        {edges}
        {nodes.map(({ schedule, x, y }) => {
          const { id } = schedule
          const [status, tone] = scheduleStatus(schedule)
          const label = [id, status, describeDependencies(schedule)].filter(Boolean).join('. ')
          return (
            <a key={id} href={href(['schedules', id])} aria-current={id === current} data-tone={tone}>
              <title>{label}</title>
              <rect x={x} y={y} {...NODE} rx={6} />
              <text x={x + 12} y={y + 20} class="name">
                {id.length > NAME_LENGTH_MAX ? `${id.slice(0, NAME_LENGTH_MAX - 1)}…` : id}
              </text>
              <text x={x + 12} y={y + 37}>
                {status}
                {parentsOf(schedule).length > 1 &&
                  (schedule.depends_on?.all ? ' · needs all' : ' · needs any')}
              </text>
            </a>
          )
        })}
      </svg>
    </div>
  )
}

type Point = Readonly<typeof STEP>

function Edge({ from, to, on }: { readonly from: Point; readonly to: Point; readonly on: string }) {
  const gap = STEP.x - NODE.width
  const startX = from.x + NODE.width
  const startY = from.y + NODE.height / 2
  const endY = to.y + NODE.height / 2
  const curve = (rise: number) => `c${gap / 2} 0 ${gap / 2} ${rise} ${gap} ${rise}`
  // An edge that skips a layer runs between two rows, so that it crosses no node.
  const drop = to.x - from.x > STEP.x ? STEP.y / 2 : 0
  const detour = drop === 0 ? '' : `${curve(drop)}H${to.x - gap}`
  return (
    <g data-tone={on === 'failure' ? 'warning' : 'neutral'}>
      <path d={`M${startX} ${startY}${detour}${curve(endY - startY - drop)}m-6 -4l6 4l-6 4`} />
      {on !== 'success' && (
        <text x={to.x - 8} y={endY + 16} text-anchor="end">
          on {on}
        </text>
      )}
    </g>
  )
}
