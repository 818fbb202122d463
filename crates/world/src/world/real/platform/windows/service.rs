//! Runs the program as a Windows service. The controls of the service become signals.

use std::ffi::OsString;
use std::process::ExitCode;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::sync::Notify;
use windows_service::service::{
    ServiceControl, ServiceControlAccept, ServiceExitCode, ServiceState, ServiceStatus, ServiceType,
};
use windows_service::service_control_handler::{self, ServiceControlHandlerResult, ServiceStatusHandle};
use windows_service::{define_windows_service, service_dispatcher};

use super::process::{report_failure, with_large_stack};

/// The source in the event log. The service can have any name, because it is alone in its process.
pub const NAME: &str = "quorate";
/// How long Windows should expect a stop to take. The agent ends sooner, also if it cannot leave its cluster.
const STOP_HINT: Duration = Duration::from_secs(30);

/// Each keeps one control that comes before anybody waits.
pub static STOP: Notify = Notify::const_new();
pub static RELOAD: Notify = Notify::const_new();

static MAIN: OnceLock<fn() -> ExitCode> = OnceLock::new();
static STATUS: OnceLock<ServiceStatusHandle> = OnceLock::new();
static STOPPING: AtomicBool = AtomicBool::new(false);

define_windows_service!(entry, serve);

/// Returns `None` at once if the service control manager has not started this process.
pub fn run(main: fn() -> ExitCode) -> Option<ExitCode> {
    MAIN.get_or_init(|| main);
    // The manager has got the result with the last status.
    service_dispatcher::start(NAME, entry).ok().map(|()| ExitCode::SUCCESS)
}

pub fn is_service() -> bool {
    STATUS.get().is_some()
}

fn serve(_arguments: Vec<OsString>) {
    let Some(main) = MAIN.get() else { return };
    match service_control_handler::register(NAME, control) {
        Ok(status) => _ = STATUS.set(status),
        Err(error) => return super::calls::log_event(NAME, &format!("cannot take controls: {error:?}")),
    }
    // At once, because joining a cluster can take any time, and other services would wait.
    report(ServiceState::Running, ServiceExitCode::NO_ERROR);
    // A server exits with 1 if it stops without leaving. That is no failure if the operator has requested it.
    let failed = with_large_stack(*main) != ExitCode::SUCCESS && !STOPPING.load(Ordering::SeqCst);
    report(ServiceState::Stopped, if failed { ServiceExitCode::ServiceSpecific(1) } else { ServiceExitCode::NO_ERROR });
}

fn control(control: ServiceControl) -> ServiceControlHandlerResult {
    match control {
        ServiceControl::Stop | ServiceControl::Shutdown => {
            STOPPING.store(true, Ordering::SeqCst);
            report(ServiceState::StopPending, ServiceExitCode::NO_ERROR);
            STOP.notify_one();
        }
        ServiceControl::ParamChange => RELOAD.notify_one(),
        ServiceControl::Interrogate => {}
        _ => return ServiceControlHandlerResult::NotImplemented,
    }
    ServiceControlHandlerResult::NoError
}

fn report(current_state: ServiceState, exit_code: ServiceExitCode) {
    let controls = ServiceControlAccept::STOP | ServiceControlAccept::SHUTDOWN | ServiceControlAccept::PARAM_CHANGE;
    let status = ServiceStatus {
        service_type: ServiceType::OWN_PROCESS,
        current_state,
        controls_accepted: if current_state == ServiceState::Running {
            controls
        } else {
            ServiceControlAccept::empty()
        },
        exit_code,
        checkpoint: 0,
        wait_hint: if current_state == ServiceState::StopPending { STOP_HINT } else { Duration::ZERO },
        process_id: None,
    };
    if let Some(Err(error)) = STATUS.get().map(|handle| handle.set_service_status(status)) {
        report_failure(&format!("cannot report the state {current_state:?}: {error:?}"));
    }
}
