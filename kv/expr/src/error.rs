//! Errors and warnings of expressions, with MySQL's numbers: [`Error`].

/// Result of an evaluation.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// A failed evaluation, or a loss of data.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
#[non_exhaustive]
pub struct Error {
    /// The kind, for programs.
    pub kind: Kind,
    /// The exact reason, for clients.
    pub cause: Cause,
    /// The description, for people.
    pub message: String,
}

/// Creates an [`Error`] with a [`Cause`] and a formatted message.
macro_rules! error {
    ($cause:ident, $($message:tt)+) => {
        $crate::error::Error::new($crate::error::Cause::$cause, format!($($message)+))
    };
}

/// Returns early with an [`Error`].
macro_rules! bail {
    ($($error:tt)+) => {
        return Err($crate::error::error!($($error)+))
    };
}

pub(crate) use {bail, error};

macro_rules! kinds {
    (
        $($name:ident = $number:literal $state:literal,)+;
        $($cause:ident = $exact:literal $exact_state:literal is $kind:ident,)+
    ) => {
        /// Kinds of errors, with the numbers of [MySQL's list][list].
        ///
        /// [list]: https://dev.mysql.com/doc/mysql-errors/8.0/en/server-error-reference.html
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        pub enum Kind {
            $(#[doc = concat!("Error ", $number, ", SQLSTATE ", $state, ".")] $name,)+
        }

        impl Kind {
            /// Returns the number and the SQLSTATE.
            #[must_use]
            pub fn code(self) -> (u16, &'static str) {
                match self {
                    $(Kind::$name => ($number, $state),)+
                }
            }
        }

        /// The errors that clients are told. Programs match on [`Kind`], which therefore cannot grow: each further
        /// error counts as the nearest kind there.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        #[non_exhaustive]
        pub enum Cause {
            $(#[doc = concat!("Error ", $number, ".")] $name,)+
            $(#[doc = concat!("Error ", $exact, ".")] $cause,)+
        }

        impl Cause {
            /// Returns the nearest kind.
            #[must_use]
            pub fn kind(self) -> Kind {
                match self {
                    $(Cause::$name => Kind::$name,)+
                    $(Cause::$cause => Kind::$kind,)+
                }
            }

            /// Returns the number and the SQLSTATE.
            #[must_use]
            pub fn code(self) -> (u16, &'static str) {
                match self {
                    $(Cause::$cause => ($exact, $exact_state),)+
                    _ => self.kind().code(),
                }
            }
        }

        impl From<Kind> for Cause {
            fn from(kind: Kind) -> Cause {
                match kind {
                    $(Kind::$name => Cause::$name,)+
                }
            }
        }
    };
}

kinds! {
    DatabaseExists = 1007 "HY000",
    DropUnknownDatabase = 1008 "HY000",
    Unavailable = 1030 "HY000",
    TableFrozen = 1036 "HY000",
    TooManyConnections = 1040 "08004",
    DatabaseAccessDenied = 1044 "42000",
    AccessDenied = 1045 "28000",
    NoDatabase = 1046 "3D000",
    UnknownCommand = 1047 "08S01",
    NotNull = 1048 "23000",
    UnknownDatabase = 1049 "42000",
    TableExists = 1050 "42S01",
    BadTable = 1051 "42S02",
    Ambiguous = 1052 "23000",
    UnknownColumn = 1054 "42S22",
    NameTooLong = 1059 "42000",
    DuplicateColumn = 1060 "42S21",
    DuplicateIndex = 1061 "42000",
    DuplicateEntry = 1062 "23000",
    Parse = 1064 "42000",
    EmptyQuery = 1065 "42000",
    DuplicateAlias = 1066 "42000",
    InvalidDefault = 1067 "42000",
    MultiplePrimaryKeys = 1068 "42000",
    KeyTooLong = 1071 "42000",
    UnknownKeyColumn = 1072 "42000",
    InvalidLength = 1074 "42000",
    InvalidAutoIncrement = 1075 "42000",
    NoColumns = 1090 "42000",
    CannotDrop = 1091 "42000",
    UnknownThread = 1094 "HY000",
    NoTables = 1096 "HY000",
    Internal = 1105 "HY000",
    ColumnTwice = 1110 "42000",
    MisplacedAggregate = 1111 "HY000",
    RowTooLarge = 1118 "42000",
    ValueCount = 1136 "21S01",
    TableAccessDenied = 1142 "42000",
    UnknownTable = 1146 "42S02",
    PacketTooLarge = 1153 "08S01",
    Disconnected = 1158 "08S01",
    Undetermined = 1180 "HY000",
    UnknownVariable = 1193 "HY000",
    TransactionTooLarge = 1197 "HY000",
    LockTimeout = 1205 "HY000",
    WrongArguments = 1210 "HY000",
    Conflict = 1213 "40001",
    SchemaChanged = 1213 "40001",
    ColumnCount = 1222 "21000",
    PrivilegeNeeded = 1227 "42000",
    InvalidSetting = 1231 "42000",
    Unsupported = 1235 "42000",
    ReadOnlyVariable = 1238 "HY000",
    OperandColumns = 1241 "21000",
    SubqueryRows = 1242 "21000",
    UnknownStatement = 1243 "HY000",
    OutOfRange = 1264 "22003",
    Truncated = 1265 "01000",
    NotUpdatable = 1288 "HY000",
    InvalidTime = 1292 "22007",
    DoesNotExist = 1305 "42000",
    Interrupted = 1317 "70100",
    WrongObject = 1347 "HY000",
    NoDefault = 1364 "HY000",
    DivisionByZero = 1365 "22012",
    InvalidValue = 1366 "HY000",
    UserOperation = 1396 "HY000",
    TooLong = 1406 "22001",
    TableRebuilt = 1412 "HY000",
    TooComplex = 1436 "HY000",
    TooManyStatements = 1461 "42000",
    TransactionInProgress = 1568 "25001",
    ArgumentCount = 1582 "42000",
    Overflow = 1690 "22003",
    ReadOnlyTransaction = 1792 "25006",
    MalformedPacket = 1835 "HY000",
    Timeout = 3024 "HY000",
    InvalidJson = 3140 "22032",
    InsecureTransport = 3159 "HY000",
    OutOfMemory = 3170 "HY000",
    LockNowait = 3572 "HY000",
    RecursiveAggregate = 3575 "HY000",
    RecursiveJoin = 3576 "HY000",
    RecursiveReference = 3577 "HY000",
    RecursionLimit = 3636 "HY000",
    CheckViolated = 3819 "HY000",
    ;
    NotGrouped = 1055 "42000" is MisplacedAggregate,
    CannotGroup = 1056 "42000" is MisplacedAggregate,
    NoSuchTarget = 1109 "42S02" is BadTable,
    TableFull = 1114 "HY000" is OutOfMemory,
    InvalidNull = 1138 "22004" is NotNull,
    TooManyRows = 1172 "42000" is SubqueryRows,
    UnsafeUpdate = 1175 "HY000" is WrongArguments,
    UnknownKey = 1176 "42000" is CannotDrop,
    CannotAddForeignKey = 1215 "HY000" is Unsupported,
    ForeignKeyColumnCount = 1239 "42000" is ColumnCount,
    CollationOfOtherCharset = 1253 "42000" is WrongArguments,
    TooFewFields = 1261 "01000" is ValueCount,
    TooManyFields = 1262 "01000" is ValueCount,
    MixedCollations = 1267 "HY000" is WrongArguments,
    UnknownTimeZone = 1298 "HY000" is InvalidSetting,
    NoData = 1329 "02000" is SubqueryRows,
    InvalidView = 1356 "HY000" is UnknownColumn,
    InvalidMember = 1367 "22007" is InvalidValue,
    EmptyKeyPart = 1391 "HY000" is WrongArguments,
    RowIsReferenced = 1451 "23000" is CheckViolated,
    NoReferencedRow = 1452 "23000" is CheckViolated,
    IndexNeeded = 1553 "HY000" is CannotDrop,
    TruncateReferenced = 1701 "42000" is CannotDrop,
    DuplicateInChild = 1761 "23000" is DuplicateEntry,
    UnknownParent = 1824 "HY000" is UnknownTable,
    DuplicateForeignKey = 1826 "HY000" is DuplicateIndex,
    ChildColumnNeeded = 1828 "HY000" is CannotDrop,
    ParentColumnNeeded = 1829 "HY000" is CannotDrop,
    CannotSetNull = 1830 "HY000" is NotNull,
    CascadeTooDeep = 3008 "HY000" is TooComplex,
    InvalidLockName = 3057 "42000" is WrongArguments,
    ArgumentType = 3064 "HY000" is WrongArguments,
    ValueForGenerated = 3105 "HY000" is InvalidValue,
    LaterGenerated = 3107 "HY000" is UnknownColumn,
    GeneratedDependency = 3108 "HY000" is UnknownColumn,
    GeneratedFromAutoIncrement = 3109 "HY000" is InvalidAutoIncrement,
    WildcardInPath = 3149 "42000" is WrongArguments,
    NoArrayCell = 3165 "42000" is WrongArguments,
    OperandLengths = 3513 "HY000" is WrongArguments,
    UnknownLockedTable = 3568 "HY000" is BadTable,
    InvalidFrame = 3586 "HY000" is WrongArguments,
    FrameWithoutKey = 3587 "HY000" is WrongArguments,
    FrameNeedsInterval = 3588 "HY000" is WrongArguments,
    FrameNeedsNumber = 3589 "HY000" is WrongArguments,
    WindowByPosition = 3592 "HY000" is WrongArguments,
    IntervalOfRows = 3596 "HY000" is WrongArguments,
    TableReferenced = 3730 "HY000" is CannotDrop,
    UnknownParentColumn = 3734 "HY000" is UnknownKeyColumn,
    NotDeterministic = 3763 "HY000" is WrongArguments,
    IncompatibleForeignKey = 3780 "HY000" is WrongArguments,
    VolatileCheck = 3814 "HY000" is WrongArguments,
    UnknownCheck = 3821 "HY000" is CannotDrop,
    CheckOnCascade = 3823 "HY000" is WrongArguments,
    CannotConvert = 3854 "HY000" is InvalidValue,
    UnknownConstraint = 3940 "HY000" is CannotDrop,
    LocalFilesDisabled = 3948 "42000" is Unsupported,
    CheckDependency = 3959 "HY000" is UnknownColumn,
    BinaryPattern = 3995 "HY000" is WrongArguments,
    NoParentKey = 6125 "HY000" is UnknownKeyColumn,
}

impl Error {
    /// Creates an error.
    #[must_use]
    pub fn new(cause: Cause, message: String) -> Error {
        Error { kind: cause.kind(), cause, message }
    }

    /// Creates the error for a feature of MySQL that is left out.
    #[must_use]
    pub fn unsupported(feature: &str) -> Error {
        error!(Unsupported, "tinysql does not support {feature}")
    }

    /// Creates the error for stored bytes that cannot be decoded.
    #[must_use]
    pub fn corrupt(what: &str) -> Error {
        error!(Internal, "Cannot decode {what}: another program or a newer version has written it")
    }
}
