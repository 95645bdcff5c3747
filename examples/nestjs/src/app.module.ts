import { type MiddlewareConsumer, Module } from '@nestjs/common'
import { expressRateLimit, Millrace } from 'millrace-client'
import { MillraceModule } from 'millrace-client/nestjs'
import { SignupsController } from './signups.controller.js'
import { WelcomeProcessor } from './welcome.processor.js'

@Module({
  imports: [MillraceModule.forRoot({ queues: { welcome: { retry: { attempts: 5 } } } })],
  controllers: [SignupsController],
  providers: [WelcomeProcessor],
})
export class AppModule {
  constructor(private readonly millrace: Millrace) {}

  async onModuleInit() {
    await this.millrace.limits.set('signups', { limit: 5, window: '1m' })
    const target = { queue: 'welcome', payload: { name: 'everyone' } }
    await this.millrace.schedules.set('greeting', { pattern: '0 9 * * MON', target })
  }

  configure(consumer: MiddlewareConsumer) {
    consumer.apply(expressRateLimit(this.millrace, { limit: 'signups' })).forRoutes(SignupsController)
  }
}
