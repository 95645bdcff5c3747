import { LayoutDashboard } from 'lucide'
import type { Section } from '../../lib/section.ts'
import { Page } from '../../ui/layout.tsx'

export const OVERVIEW_SECTION: Section = {
  path: '',
  label: 'Overview',
  icon: LayoutDashboard,
  View: () => <Page title="Overview">{null}</Page>,
}
