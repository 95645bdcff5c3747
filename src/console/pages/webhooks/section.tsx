import { Webhook } from 'lucide'
import type { Section } from '../../lib/section.ts'
import { Page } from '../../ui/layout.tsx'

export const WEBHOOKS_SECTION: Section = {
  path: 'webhooks',
  label: 'Webhooks',
  icon: Webhook,
  View: () => <Page title="Webhooks">{null}</Page>,
}
