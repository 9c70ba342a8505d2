use core::future::pending;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::*;
use crate::delivery::TargetNo;
use crate::reason::StopReason;

const TARGET: [Scope; 1] = [Scope::Target(TargetNo(7))];
const SECOND: Duration = Duration::from_secs(1);

async fn in_run(test: impl AsyncFnOnce(Registry)) {
    let run = async {
        test(Registry::current()).await;
        Ok(())
    };
    supervise(run).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_task_is_listed_until_its_result_is_taken_or_its_owner_is_dropped() {
    in_run(async |registry| {
        let mut tasks = Tasks::default();
        tasks.spawn(Spec::optional("first").for_targets([TargetNo(7)]), pending());
        assert!(!registry.blocks_goal());
        sleep(SECOND).await;
        tasks.spawn(Spec::required("second").for_targets([TargetNo(7)]), sleep(SECOND));
        registry.task_ended().await;
        assert_eq!((registry.blocks_goal(), registry.oldest(&TARGET).unwrap().what), (true, "first"));
        assert!(registry.oldest(&[Scope::Target(TargetNo(6))]).is_none());
        assert_eq!((tasks.try_next(), registry.blocks_goal()), (Some(()), false));
        drop(tasks);
        assert!(registry.oldest(&TARGET).is_none());
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_running_job_is_no_failure_and_a_replaced_step_has_no_result() {
    in_run(async |registry| {
        let mut steps = Steps::default();
        let began = Instant::now();
        let spec = Spec::required("x").for_targets([TargetNo(7)]);
        steps.add(7, spec.clone(), began);
        for (error, is_failure) in
            [(StepError::StillRunning("job".into()), false), (StepError::Failed("no".into()), true)]
        {
            steps.retry(7, &error, Instant::now());
            let Retrying { since, reason } = registry.retrying(&TARGET).unwrap();
            assert_eq!((since, reason, registry.failing(&TARGET).is_some()), (began, error.to_string(), is_failure));
            sleep(SECOND).await;
            assert_eq!(steps.due(Instant::now(), |_| true), [7]);
        }
        steps.spawn(7, async { Ok(()) });
        registry.task_ended().await;
        steps.add(7, spec, Instant::now());
        assert!(steps.try_next().is_none() && registry.oldest(&TARGET).is_none());
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_panic_in_a_nested_task_ends_only_its_own_run() {
    let broken = supervise(async {
        let mut tasks = Tasks::default();
        tasks.spawn(Spec::optional("x"), async { drop(tokio::spawn(supervised(async { panic!("on purpose") }))) });
        sleep(SECOND).await;
        Ok(())
    });
    let (broken, ()) = tokio::join!(broken, in_run(async |_| sleep(SECOND).await));
    let error = broken.unwrap_err();
    assert!(error.reason() == Some(StopReason::Fault) && error.to_string().contains("on purpose"), "{error}");
}
