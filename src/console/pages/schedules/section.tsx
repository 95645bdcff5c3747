import { CalendarClock } from 'lucide'
import type { Section } from '../../lib/section.ts'
import { Page } from '../../ui/layout.tsx'

export const SCHEDULES_SECTION: Section = {
  path: 'schedules',
  label: 'Schedules',
  icon: CalendarClock,
  View: () => <Page title="Schedules">{null}</Page>,
}
