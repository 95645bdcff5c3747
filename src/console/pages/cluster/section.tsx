import { Server } from 'lucide'
import type { Section } from '../../lib/section.ts'
import { Page } from '../../ui/layout.tsx'

export const CLUSTER_SECTION: Section = {
  path: 'cluster',
  label: 'Cluster',
  icon: Server,
  View: () => <Page title="Cluster">{null}</Page>,
}
